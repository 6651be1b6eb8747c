package walhistory

import (
	"cmp"
	"slices"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// A healthy asynchronous standby lacks the commits that were made while its promotion was under way. A promotion usually takes a tenth of a
// second, and up to two seconds if a WAL archive must be consulted. A commit that such a standby lacks therefore counts only if it is older
// than OldCommitAge or, under on_promotion = "hold", OldCommitAgeWithHold.
const (
	OldCommitAge         = 2 * time.Second
	OldCommitAgeWithHold = 500 * time.Millisecond
)

// anyCommitAge makes every missing commit count, even one that was made after the promotion.
const anyCommitAge time.Duration = 0

// LacksOldCommits reports whether the server that gave the observation o lacks old commits of the last primary (see OldCommitAge). It is
// for another server that is out of recovery, and is true of a delayed standby, a point-in-time recovery and a clone. The result since is
// about when the first missing commit was made. policyIsHold is set under on_promotion = "hold", where the shorter OldCommitAgeWithHold
// applies to a promoted server. Call LacksOldCommits before o is given to Observe.
func (t *History) LacksOldCommits(o role.Observation, last PrimaryID, policyIsHold bool) (since time.Time, lacks bool) {
	if timeline, hosts := t.LosslessPromotions(); timeline >= last.Timeline && slices.Contains(hosts, o.Host) {
		return time.Time{}, false
	}
	age := OldCommitAge
	if policyIsHold && o.Timeline > last.Timeline {
		age = OldCommitAgeWithHold // this delays only a takeover that would lose those commits
		if t.primary.isServedReadOnly {
			age = anyCommitAge // whoever makes the primary read-only before a promotion means to lose no commit
		}
	}
	if since, lacks := t.lacksObservedCommits(o, age); lacks {
		return since, true
	}
	isHistoryLongEnough := !t.primary.endedTxns.settled.at.IsZero()
	if isHistoryLongEnough || t.restored.PrimaryID != last {
		return time.Time{}, false
	}
	return t.restored.seen, t.restored.isAheadOf(o)
}

// lacksObservedCommits reports whether the server lacks commits that this process has seen on the primary, and that are older than the
// promotion by the given age. Newer commits count too if the server was no healthy standby: it was disconnected, or stopped its recovery
// short of what it had received.
func (t *History) lacksObservedCommits(o role.Observation, age time.Duration) (since time.Time, lacks bool) {
	primary := t.primary.last
	sameHistory := hasWriterPosition(o) && o.SystemID == primary.SystemID && o.Timeline >= primary.Timeline
	if !sameHistory || len(t.flushSamples) == 0 || t.primary.isSameWriter(o) {
		return time.Time{}, false
	}
	fork := maxForkLSN(o)
	since, lacks = t.firstCommitBeyond(fork)
	if !lacks {
		// A server that has run since it was a standby reports exactly where it forked. Any other server's position may include WAL of its
		// own.
		s := t.findStandby(o.Host)
		forkIsExact := s != nil && s.last.Started.Equal(o.Started) && o.Timeline > primary.Timeline
		settled := t.primary.endedTxns.settled
		return settled.at, !forkIsExact && hasFewerEndedTxns(o, settled.count)
	}
	promotedAt := o.Asked
	if s := t.findStandby(o.Host); s != nil {
		if s.receivedLSN > fork && !mayBeMidRecord(s.receivedLSN) {
			return since, true // it had received more, and was told to stop its recovery before that
		}
		isSameRun := s.last.Started.Equal(o.Started)
		if isSameRun && s.outcomes.HasAllCommitsOf(t.primary.outcomes) {
			return time.Time{}, false // it lacks only rollbacks
		}
		if age == anyCommitAge || s.wasDisconnectedFor(age) {
			return since, true // it was not a healthy standby, however new the commits are
		}
		if isSameRun {
			promotedAt = s.last.Asked // it may have been promoted at any time since, unseen
		}
	}
	// What the primary already had when this process first asked it may be of any age.
	olderThanHistory := t.primary.forkLSN == 0 && fork < t.primary.firstFlush.lsn && promotedAt.After(t.primary.firstFlush.at.Add(OldCommitAgeWithHold))
	return since, olderThanHistory || promotedAt.Sub(since) >= age
}

// trackReceivedLSN records how much of the primary's WAL a standby has received. The standby's last answer alone does not show that. After
// a restart it shows only what it has replayed, until it streams again. Near the end of a promotion it already shows its new timeline.
func (t *History) trackReceivedLSN(s *standbyState) {
	if s.last.SystemID != t.primary.last.SystemID || s.last.Timeline != t.primary.last.Timeline {
		return
	}
	if s.isStreaming() || s.last.LSN > s.receivedLSN {
		s.receivedLSN = s.last.LSN
	}
}

func (s *standbyState) isStreaming() bool { return s.last.Receiver != 0 || s.last.HasWALReceiver() }

// trackDisconnection records since when the standby has had no WAL receiver and nothing to replay. Call it after each answer.
func (s *standbyState) trackDisconnection() {
	getsWAL := s.isStreaming() || s.last.LagBytes != 0
	switch {
	case getsWAL:
		s.disconnectedSince = time.Time{}
	case s.disconnectedSince.IsZero():
		s.disconnectedSince = s.last.Answered
	}
}

// wasDisconnectedFor reports whether the standby had been disconnected for at least d at its last answer. Every promotion ends the WAL
// receiver a moment before the recovery ends, so a short disconnection proves nothing.
func (s *standbyState) wasDisconnectedFor(d time.Duration) bool {
	return !s.disconnectedSince.IsZero() && s.last.Asked.Sub(s.disconnectedSince) >= d
}

// firstCommitBeyond returns a time at which the primary had flushed a commit that may lie beyond a position. WAL in which no
// transaction ended, such as a checkpoint, does not count.
func (t *History) firstCommitBeyond(lsn uint64) (at time.Time, found bool) {
	commit := t.primary.commitBounds.indexAfter(lsn)
	flush := t.recordEndSamples.indexAfter(lsn)
	if commit == len(t.primary.commitBounds) || flush == len(t.recordEndSamples) {
		return time.Time{}, false
	}
	at = t.recordEndSamples[flush].at
	if commit > 0 && t.primary.commitBounds[commit-1].at.After(at) {
		at = t.primary.commitBounds[commit-1].at
	}
	return at, true
}

// maxForkLSN returns a position beyond which a server that is out of recovery has no WAL of another server. That is where its recovery
// ended. A server that was restarted after its recovery no longer reports that position, so its current flush position serves as the bound.
func maxForkLSN(o role.Observation) uint64 { return cmp.Or(o.Recovered, o.Flushed) }

// CommitProgress says how far a primary's commits reach, as a WAL position and as a count of transactions. A field is 0 if it is not known.
type CommitProgress = shardstate.CommitProgress

// observedProgress is what this process has seen of the primary's progress.
func (t *History) observedProgress(primary PrimaryID) CommitProgress {
	isPrimary := t.primary.last.Host == primary.Host && t.primary.last.Timeline == primary.Timeline
	if !isPrimary || len(t.primary.commitBounds) == 0 || len(t.recordEndSamples) == 0 {
		return CommitProgress{}
	}
	progress := CommitProgress{LSN: min(t.recordEndSamples.last().lsn, t.primary.commitBounds.last().lsn), EndedTransactions: t.primary.endedTxns.settled.count}
	bound, isKnown := t.syncCommits.AcknowledgedBound()
	if isKnown && t.primary.isSameWriter(t.syncCommits.LastPrimaryProbe()) && bound.LSN < t.primary.commitBounds.last().lsn {
		progress.LSN = min(progress.LSN, bound.LSN)
		progress.EndedTransactions = min(progress.EndedTransactions, bound.EndedTransactions)
	}
	if started := t.primary.last.Started; !started.IsZero() {
		progress.StartedMicros = started.UnixMicro()
	}
	return progress
}

// endedTxnSamples tracks how many transactions have ended on a primary. The count shows that a clone lacks commits when the clone's WAL
// position cannot, because the clone has written WAL of its own and has been restarted since.
type endedTxnSamples struct {
	// settled is at least OldCommitAge older than recent. Even asynchronous commits from before settled are on the primary's disk. A
	// primary that comes back at another address after a crash is therefore not mistaken for a clone.
	settled, recent endedTxnSample
}

type endedTxnSample struct {
	count uint64
	at    time.Time
}

func (e *endedTxnSamples) add(o role.Observation) {
	if o.Asked.Sub(e.recent.at) >= OldCommitAge {
		e.settled = e.recent
		e.recent = endedTxnSample{o.Ended, o.Asked}
	}
}

func hasFewerEndedTxns(o role.Observation, count uint64) bool { return o.Ended != 0 && o.Ended < count }

// longPageHeaderSize is the size of the header with which a WAL file begins.
const longPageHeaderSize = 40

// flushedWholeRecords reports whether a primary's flush position is known to be the end of a WAL record. A position at the end of a WAL
// page may be in the middle of a record. It counts only if no WAL was inserted beyond it, as after the switch to a new WAL file that every
// base backup makes.
func flushedWholeRecords(o role.Observation) bool {
	return !mayBeMidRecord(o.Flushed) || o.LSN <= o.Flushed+longPageHeaderSize
}
