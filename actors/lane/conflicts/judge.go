package conflicts

import (
	"slices"
	"time"
)

// Replay checks whether a snapshot is gone at intervals that double: 255, 511 and 1,023 ms after it began to wait. So a read must be gone
// after half a second if nobody is to wait for a whole one.
const (
	// patience is how long replay must be seen to wait at one position. Most reads end by themselves in that time.
	patience = sampleEvery
	// guessPatience takes its place where only the positions show the wait, because one record may just be slow to replay.
	guessPatience = 2 * sampleEvery
	// seriesPatience is how long replay may go from one conflict to the next before all reads end.
	seriesPatience = 4 * sampleEvery
	// lastResort is when a wait of unknown cause also ends the transactions that have no snapshot, for which DROP TABLESPACE waits.
	lastResort = 7 * sampleEvery
	// strandedPatience gives the release of a lock the time to reach the standby.
	strandedPatience = 3 * sampleEvery

	// closedFor is how long a standby gets no new reads after a conflict. They would have the same old snapshot, and block the next record.
	closedFor = time.Second
	// maxRecordBytes is more than an ordinary WAL record has, which is 32 page images at most.
	maxRecordBytes = 512 << 10
	// namesSnapshotWaits is the first version of PostgreSQL that has wait events for all conflicts.
	namesSnapshotWaits = 130000
)

// cause is what replay waits for.
type cause uint8

const (
	noRead cause = iota
	// The server names these.
	lock
	snapshot
	bufferPin
	allTransactions
	// unknown says that there is WAL to replay. With unknownOrMoreWAL that may be only the beginning of a record.
	unknown
	unknownOrMoreWAL
)

func (c cause) isNamed() bool { return c != noRead && c < unknown }

func (s *sample) cause() cause {
	if !s.InRecovery {
		return noRead
	}
	if len(s.LockBlockers) > 0 {
		return lock
	}
	if s.ReplayWait != nil {
		switch *s.ReplayWait {
		case "RecoveryConflictSnapshot":
			return snapshot
		case "BufferPin", "BufferCleanup": // PostgreSQL 19 has renamed it.
			return bufferPin
		case "RecoveryConflictTablespace":
			return allTransactions
		}
		if *s.ReplayWait != "" || s.Version >= namesSnapshotWaits {
			return noRead
		}
	}
	switch {
	case s.IsPaused || s.Received <= s.Replayed:
		return noRead
	case s.EndsReadsItself: // A guess could only end reads that are in nobody's way.
		return noRead
	case s.Received%s.PageBytes == 0 && s.Received-s.Replayed < maxRecordBytes: // WAL is cut only at the end of a page or a record.
		return unknownOrMoreWAL
	}
	return unknown
}

// stall is a wait of replay at one position.
type stall struct {
	cause    cause
	position uint64
	since    time.Time
	// confirmed is when the patience with it ended. It is zero until then.
	confirmed time.Time
}

// judge makes verdicts of the samples of one standby. The zero value is ready.
type judge struct {
	stall stall
	// seriesSince is the time from which every sample has named a conflict. It is zero if the last one has not.
	seriesSince time.Time
	lastSample  time.Time
	lastFailure time.Time
	closedUntil time.Time
	lockWaits   map[lockWait]lockWaitTimes
}

type lockWaitTimes struct {
	seen time.Time
	// inVain is since when the primary is known not to have the lock; zero otherwise.
	inVain time.Time
}

// sampled takes the standby's next sample. ofPrimary is the latest one of the primary, and may be nil.
func (j *judge) sampled(s, ofPrimary *sample, hasPrimary bool) *Verdict {
	now := s.asked
	j.follow(s)
	v := &Verdict{before: now, sampled: now, stranded: j.stranded(s, ofPrimary)}
	stall := &j.stall
	switch {
	case stall.cause.isNamed() && stall.since.Sub(j.seriesSince) >= seriesPatience && stall.confirmed.IsZero():
		v.all = true
		j.closedUntil = now.Add(closedFor)
		stall.confirmed = now
	case !stall.isOverdue(s, hasPrimary):
	case stall.cause == lock:
		v.blockers = s.LockBlockers
	default:
		if stall.confirmed.IsZero() {
			stall.confirmed = now
			j.closedUntil = now.Add(closedFor)
		}
		// Replay lists the transactions that it waits for once, so later ones are not in its way. A buffer can be pinned at any time.
		if stall.cause != bufferPin {
			v.before = stall.confirmed
		}
		v.blockers = s.WithSnapshot
		isUnexplained := stall.cause == unknown && now.Sub(stall.since) >= lastResort
		v.all = stall.cause == allTransactions || isUnexplained
	}
	v.closedUntil = j.closedUntil
	return v
}

// follow notes whether replay still waits where it did.
func (j *judge) follow(s *sample) {
	found := s.cause()
	isSamePosition := s.Replayed == j.stall.position
	if isSamePosition && found == unknownOrMoreWAL && j.stall.cause == unknown { // The record is known to be complete.
		found = unknown
	}
	if !isSamePosition || found != j.stall.cause {
		j.stall = stall{cause: found, position: s.Replayed, since: s.asked}
	}
	switch {
	case !found.isNamed():
		j.seriesSince = time.Time{}
	case j.seriesSince.IsZero() || s.asked.Sub(j.lastSample) >= seriesPatience:
		j.seriesSince = s.asked
	}
	j.lastSample = s.asked
}

// isOverdue reports whether reads must end for the stall. Without a primary the standby may be in its promotion, which waits neither for
// more WAL nor for recovery_min_apply_delay.
func (st *stall) isOverdue(s *sample, hasPrimary bool) bool {
	waited := s.asked.Sub(st.since)
	switch {
	case st.cause == noRead, st.cause == unknownOrMoreWAL && hasPrimary:
		return false
	case st.cause.isNamed():
		return waited >= patience
	case hasPrimary && s.ReplayWait == nil:
		return waited >= s.Delay+guessPatience
	}
	return waited >= guessPatience
}

// stranded returns the processes that have long waited for a lock which the primary does not have.
func (j *judge) stranded(s, ofPrimary *sample) (pids []uint32) {
	earlier := j.lockWaits
	j.lockWaits = map[lockWait]lockWaitTimes{}
	for _, wait := range s.LockWaits {
		times, isKnown := earlier[wait]
		if !isKnown {
			times.seen = s.asked
		}
		switch {
		case ofPrimary == nil || ofPrimary.asked.Before(times.seen) || slices.Contains(ofPrimary.Locked, wait.Relation):
			times.inVain = time.Time{}
		case times.inVain.IsZero():
			times.inVain = s.asked
		case s.asked.Sub(times.inVain) >= strandedPatience:
			pids = append(pids, wait.PID)
		}
		j.lockWaits[wait] = times
	}
	return pids
}

// failed takes a failure to get a sample. Reads that have outlasted two in a row end, because nobody knows what they hold up.
func (j *judge) failed(now time.Time, hasPrimary bool) *Verdict {
	isRepeated := j.lastFailure.After(j.lastSample)
	j.lastFailure = now
	if isRepeated && hasPrimary {
		j.closedUntil = now.Add(closedFor)
	}
	return &Verdict{all: isRepeated, before: now.Add(-retryEvery), closedUntil: j.closedUntil}
}
