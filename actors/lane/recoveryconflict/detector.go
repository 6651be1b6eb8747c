package recoveryconflict

import (
	"slices"
	"time"
)

// WAL replay checks whether a conflicting snapshot is gone at intervals that double: 255, 511 and 1,023 ms after it began to wait. A read
// must therefore be gone after half a second, or replay will wait for a whole second.
const (
	// replayWaitThreshold is how long replay must be seen to wait at one position before reads are aborted. Most reads end by themselves in
	// that time.
	replayWaitThreshold = sampleInterval
	// inferredWaitThreshold replaces replayWaitThreshold where only the WAL positions show the wait, because one record may just be slow to
	// replay.
	inferredWaitThreshold = 2 * sampleInterval
	// conflictSeriesThreshold is how long replay may go from one conflict to the next before all reads are aborted.
	conflictSeriesThreshold = 4 * sampleInterval
	// abortAllThreshold is the duration from which a wait of unknown cause also aborts the transactions that have no snapshot. DROP
	// TABLESPACE waits for those too.
	abortAllThreshold = 7 * sampleInterval
	// standbyOnlyLockThreshold is how long a lock must have been free on the primary before a wait for it on the standby counts as futile.
	// It gives the release of the lock time to reach the standby.
	standbyOnlyLockThreshold = 3 * sampleInterval

	// noNewReadsFor is how long a standby gets no new reads after a conflict, except a single lock conflict. They would have the same old
	// snapshot, and block the next record.
	noNewReadsFor = time.Second
	// maxRecordBytes exceeds the size of an ordinary WAL record, which has 32 page images at most.
	maxRecordBytes = 512 << 10
	// conflictWaitEventsVersion is the first version of PostgreSQL that has wait events for all conflicts.
	conflictWaitEventsVersion = 130000
)

// waitCause is what a standby's WAL replay is waiting for.
type waitCause uint8

const (
	noConflict waitCause = iota
	// The server reports these causes itself.
	lockConflict
	snapshotConflict
	bufferPinConflict
	tablespaceConflict
	// unknownCause means that replay does not advance although there is WAL to replay. With unknownOrPartialRecord, that WAL may be only
	// the beginning of a record.
	unknownCause
	unknownOrPartialRecord
)

func (c waitCause) isReportedByServer() bool { return c != noConflict && c < unknownCause }

func (s *serverSample) replayWaitCause() waitCause {
	if !s.InRecovery {
		return noConflict
	}
	if len(s.LockBlockers) > 0 {
		return lockConflict
	}
	if s.ReplayWait != nil {
		switch *s.ReplayWait {
		case "RecoveryConflictSnapshot":
			return snapshotConflict
		case "BufferPin", "BufferCleanup": // PostgreSQL 19 has renamed this wait event.
			return bufferPinConflict
		case "RecoveryConflictTablespace":
			return tablespaceConflict
		}
		if *s.ReplayWait != "" || s.Version >= conflictWaitEventsVersion {
			return noConflict
		}
	}
	switch {
	case s.IsPaused || s.Received <= s.Replayed:
		return noConflict
	case s.EndsReadsItself: // Guessing at a conflict could only abort reads that block nothing.
		return noConflict
	case s.Received%s.PageBytes == 0 && s.Received-s.Replayed < maxRecordBytes: // WAL is cut only at the end of a page or a record.
		return unknownOrPartialRecord
	}
	return unknownCause
}

// replayStall is a period in which a standby's WAL replay waits at one position, for one cause.
type replayStall struct {
	cause    waitCause
	position uint64
	since    time.Time
	// confirmedAt is when the stall was first found to have lasted too long. It is zero until then.
	confirmedAt time.Time
}

// detector turns the samples of one standby into decisions on which reads to abort. The zero value is ready.
type detector struct {
	stall replayStall
	// seriesSince is the time since which every sample has shown a conflict that the server reports. It is zero if the last sample showed
	// none.
	seriesSince     time.Time
	lastSample      time.Time
	lastFailure     time.Time
	noNewReadsUntil time.Time
	lockWaits       map[lockWait]lockWaitTimes
}

type lockWaitTimes struct {
	firstSeen time.Time
	// freeOnPrimarySince is the time since which the primary is known not to hold the lock, or zero.
	freeOnPrimarySince time.Time
}

// onSample takes the standby's next sample, and returns the reads to abort. ofPrimary is the latest sample of the primary, and may be nil.
func (j *detector) onSample(s, ofPrimary *serverSample, hasPrimary bool) *ReadsToAbort {
	now := s.queriedAt
	j.updateStall(s)
	v := &ReadsToAbort{beganBefore: now, sampledAt: now, standbyOnlyLockPIDs: j.standbyOnlyLockWaiters(s, ofPrimary)}
	stall := &j.stall
	switch {
	case stall.cause.isReportedByServer() && stall.since.Sub(j.seriesSince) >= conflictSeriesThreshold && stall.confirmedAt.IsZero():
		v.abortAll = true
		j.noNewReadsUntil = now.Add(noNewReadsFor)
		stall.confirmedAt = now
	case !stall.isOverdue(s, hasPrimary):
	case stall.cause == lockConflict:
		v.blockerPIDs = s.LockBlockers
	default:
		if stall.confirmedAt.IsZero() {
			stall.confirmedAt = now
			j.noNewReadsUntil = now.Add(noNewReadsFor)
		}
		// Replay lists the transactions that it waits for only once, so later transactions do not block it. A buffer, however, can be
		// pinned at any time.
		if stall.cause != bufferPinConflict {
			v.beganBefore = stall.confirmedAt
		}
		v.blockerPIDs = s.WithSnapshot
		isUnexplained := stall.cause == unknownCause && now.Sub(stall.since) >= abortAllThreshold
		v.abortAll = stall.cause == tablespaceConflict || isUnexplained
	}
	v.noNewReadsUntil = j.noNewReadsUntil
	return v
}

// updateStall records a new stall unless WAL replay still waits at the same position for the same cause. It also updates seriesSince, the
// time since which every sample has shown a conflict that the server reports.
func (j *detector) updateStall(s *serverSample) {
	found := s.replayWaitCause()
	isSamePosition := s.Replayed == j.stall.position
	if isSamePosition && found == unknownOrPartialRecord && j.stall.cause == unknownCause { // The record is known to be complete.
		found = unknownCause
	}
	if !isSamePosition || found != j.stall.cause {
		j.stall = replayStall{cause: found, position: s.Replayed, since: s.queriedAt}
	}
	switch {
	case !found.isReportedByServer():
		j.seriesSince = time.Time{}
	case j.seriesSince.IsZero() || s.queriedAt.Sub(j.lastSample) >= conflictSeriesThreshold:
		j.seriesSince = s.queriedAt
	}
	j.lastSample = s.queriedAt
}

// isOverdue reports whether WAL replay has stalled so long that reads must be aborted. While the shard has a primary, it allows for two
// harmless causes: a wait for the rest of a record, and recovery_min_apply_delay. Without a primary it allows for neither, because the
// standby may be in the middle of its promotion, which waits for neither.
func (st *replayStall) isOverdue(s *serverSample, hasPrimary bool) bool {
	waited := s.queriedAt.Sub(st.since)
	switch {
	case st.cause == noConflict, st.cause == unknownOrPartialRecord && hasPrimary:
		return false
	case st.cause.isReportedByServer():
		return waited >= replayWaitThreshold
	case hasPrimary && s.ReplayWait == nil:
		return waited >= s.Delay+inferredWaitThreshold
	}
	return waited >= inferredWaitThreshold
}

// standbyOnlyLockWaiters returns the standby's processes that have long waited for a lock which the primary does not hold.
func (j *detector) standbyOnlyLockWaiters(s, ofPrimary *serverSample) (pids []uint32) {
	earlier := j.lockWaits
	j.lockWaits = map[lockWait]lockWaitTimes{}
	for _, wait := range s.LockWaits {
		times, isKnown := earlier[wait]
		if !isKnown {
			times.firstSeen = s.queriedAt
		}
		switch {
		case ofPrimary == nil || ofPrimary.queriedAt.Before(times.firstSeen) || slices.Contains(ofPrimary.Locked, wait.Relation):
			times.freeOnPrimarySince = time.Time{}
		case times.freeOnPrimarySince.IsZero():
			times.freeOnPrimarySince = s.queriedAt
		case s.queriedAt.Sub(times.freeOnPrimarySince) >= standbyOnlyLockThreshold:
			pids = append(pids, wait.PID)
		}
		j.lockWaits[wait] = times
	}
	return pids
}

// onSampleFailure records a failure to get a sample, and returns the reads to abort. Reads that have outlasted two failures in a row are
// aborted, because it is unknown whether they block replay.
func (j *detector) onSampleFailure(now time.Time, hasPrimary bool) *ReadsToAbort {
	isRepeated := j.lastFailure.After(j.lastSample)
	j.lastFailure = now
	if isRepeated && hasPrimary {
		j.noNewReadsUntil = now.Add(noNewReadsFor)
	}
	return &ReadsToAbort{abortAll: isRepeated, beganBefore: now.Add(-retryInterval), noNewReadsUntil: j.noNewReadsUntil}
}
