package walhistory

import (
	"fmt"
	"time"

	"fencepost/internal/role"
)

// LostTail is WAL of a former primary that its successor does not have.
type LostTail struct {
	OldPrimary, NewPrimary role.Host
	SystemID               uint64 // of the cluster
	Timeline               uint32 // of OldPrimary
	ForkLSN                uint64 // NewPrimary has no WAL of OldPrimary beyond this position
	Bytes                  uint64 // a lower bound of the missing WAL
	// PreviouslyReportedBytes is the Bytes of the earlier LostTail that this event corrects. It is 0 unless an earlier report of this
	// failover had MayHaveLostCommits set.
	PreviouslyReportedBytes uint64
	// MayHaveLostCommits is set if the tail may contain acknowledged commits. If it is not set, OldPrimary made its commits wait for a
	// standby, and no standby was seen to have a commit from the tail.
	MayHaveLostCommits bool
	// Since is the last time at which every acknowledged commit lay in WAL that reached NewPrimary. If no such time is known,
	// MayIncludeEarlier is set, and Since is a time at which that was already no longer true.
	Since             time.Time
	MayIncludeEarlier bool
}

func (LostTail) event() {}

// String describes the lost tail for an operator.
func (t LostTail) String() string {
	text := fmt.Sprintf("at least %d bytes of WAL of %s, from %X/%X on, did not arrive at %s: ", t.Bytes, t.OldPrimary, t.ForkLSN>>32, uint32(t.ForkLSN), t.NewPrimary)
	since := t.Since.UTC().Format("2006-01-02 15:04:05.000 UTC")
	if !t.MayHaveLostCommits {
		return text + "replication was synchronous, so only commits that did not wait for a listed standby can be missing"
	}
	text += "commits acknowledged since " + since + " may be missing"
	if t.MayIncludeEarlier {
		text += ", and earlier ones too"
	}
	return text + "; to check, look for COMMIT records in that WAL with pg_waldump"
}

// formerPrimarySettleTime is how long after an election the former primary may still finish what clients had sent it.
const formerPrimarySettleTime = time.Second

// formerPrimary is the WAL of the previous primary. What that server wrote after its last probe is known only if it answers again, or from
// another host that has received that WAL.
type formerPrimary struct {
	primaryWAL
	reportedTail        LostTail // as last reported
	reportedCommitBound uint64   // the last commit bound at the time of that report
	replacedAt          time.Time
	isFinal             bool   // its later answers as a primary no longer count
	ownStandbyLSN       uint64 // how much of its WAL it holds itself, as a standby
	receivedByOthers    uint64 // how much of its WAL any other host has received
	receivedBySuccessor uint64 // how much of its WAL the successor has received
	// successorStatuses are the transactions that the successor had replayed at its last answer as a standby.
	successorStatuses role.RecentCommitStatuses
	// standbyLSNs are the standbys' last positions since the former primary was replaced.
	standbyLSNs map[role.Host]uint64
	// ignoredHosts are the hosts whose positions say nothing more about the former primary's WAL.
	ignoredHosts map[role.Host]bool
}

// retirePrimary makes old the former primary. The parameter successor is the first answer of the new primary, and nonFollowers are the
// standbys that did not follow the old one.
func (t *History) retirePrimary(old primaryWAL, successor role.Observation, nonFollowers map[role.Host]bool) {
	tail := LostTail{OldPrimary: old.last.Host, NewPrimary: successor.Host, SystemID: old.last.SystemID, Timeline: old.last.Timeline, ForkLSN: t.primary.forkLSN}
	t.formerPrimary = &formerPrimary{primaryWAL: old, reportedTail: tail, replacedAt: successor.Answered,
		standbyLSNs: map[role.Host]uint64{}, ignoredHosts: nonFollowers}
	s := t.findStandby(successor.Host)
	if s == nil {
		return
	}
	t.formerPrimary.receivedByOthers = s.receivedByOthers
	t.formerPrimary.receivedBySuccessor = s.last.LSN
	// The successor's statuses count only if it has not restarted, which can take WAL away, and if no timeline lies in between, on which
	// the same IDs would mean other transactions.
	if s.last.SameServer(successor) && successor.Timeline == old.last.Timeline+1 {
		t.formerPrimary.successorStatuses = s.outcomes
	}
}

// allCommitsArrived reports whether the successor has every commit that the former primary had at its last answer. It compares transaction
// statuses, because WAL positions cannot show that once a rollback has followed the commits. With synchronous replication it returns false,
// so that only positions count: a commit that waits for a standby is in the WAL long before its status shows it.
func (f *formerPrimary) allCommitsArrived() bool {
	return !f.last.Synchronous && f.successorStatuses.HasAllCommitsOf(f.outcomes)
}

// observeFormerPrimary updates what is known of the former primary's WAL, if the observation o comes from that server. o must be from a
// server that is out of recovery and is not the current primary.
func (t *History) observeFormerPrimary(o role.Observation) {
	f := t.formerPrimary
	if f.isFinal || !f.isContinuedBy(o) || !o.Asked.After(f.last.Asked) {
		return
	}
	restarted := !o.Started.Equal(f.last.Started)
	if restarted { // only what its crash recovery found was written while it was the primary
		o.LSN = o.Recovered
		o.Flushed = o.Recovered
		o.Synchronous = f.last.Synchronous
	}
	f.isFinal = restarted || o.Asked.Sub(f.replacedAt) >= formerPrimarySettleTime
	if o.Flushed >= f.last.Flushed {
		f.add(o)
	}
	t.reportLostTail(f.isFinal && f.commitBounds.last().lsn != f.reportedCommitBound)
}

// reportLostTail adds a LostTail event for the former primary when its tail turns out to contain commits that may be lost. With
// synchronous replication, it also reports a tail without such commits, once. If final is set, it reports a tail with such commits again
// if that has grown since.
func (t *History) reportLostTail(final bool) {
	f := t.formerPrimary
	tail, end, bound := f.reportedTail, uint64(0), f.commitBounds.last().lsn
	missing := func(lsn uint64) bool { return !hasReplayedUpTo(tail.ForkLSN, f.receivedBySuccessor, lsn) }
	for _, lsn := range []uint64{f.last.Flushed, f.ownStandbyLSN, f.receivedByOthers} {
		if missing(lsn) {
			end = max(end, lsn)
		}
	}
	if end == 0 {
		return
	}
	// A commit is acknowledged once a synchronous standby has it or, without synchronous replication, once the primary has it. WAL that no
	// probe saw may hold commits.
	mayBeMissing := func(commits uint64) bool { return commits > tail.ForkLSN && !f.allCommitsArrived() }
	acknowledged := func(lsn uint64) bool { return missing(lsn) && (mayBeMissing(bound) || lsn > f.last.LSN) }
	tail.Bytes = end - tail.ForkLSN
	tail.MayHaveLostCommits = f.reportedTail.MayHaveLostCommits || mayBeMissing(f.asyncCommitBound) || acknowledged(f.receivedByOthers) || !f.last.Synchronous && acknowledged(f.ownStandbyLSN)
	switch {
	case !tail.MayHaveLostCommits && (!f.last.Synchronous || f.reportedTail.Bytes != 0):
		// only checkpoints, rollbacks and the like, or already reported
		return
	case f.reportedTail.MayHaveLostCommits && (!final || tail.Bytes <= f.reportedTail.Bytes):
		return
	case f.reportedTail.MayHaveLostCommits:
		tail.PreviouslyReportedBytes = f.reportedTail.Bytes
	}
	i := f.commitBounds.indexAfter(tail.ForkLSN)
	tail.MayIncludeEarlier = i == 0
	if tail.MayIncludeEarlier {
		tail.Since = f.firstFlush.at
	} else {
		tail.Since = f.commitBounds[i-1].at
	}
	f.reportedTail = tail
	f.reportedCommitBound = bound
	t.events = append(t.events, tail)
}
