// Package walhistory remembers where the primary's WAL ended at each of its answers. Against that history it measures how far a standby
// lags, whether a standby is left behind on another timeline or has forked, and how much of the old primary's WAL a new primary lacks. It
// is pure.
//
// A standby cannot report these things itself: a standby that receives nothing has replayed all that it has. All times are by this
// process's clock, and every figure is a lower bound. The election uses only promotedlackscommits.go and losslesspromotions.go. Decision 0038
// has the reasons.
package walhistory

import (
	"slices"
	"time"

	"fencepost/actors/shard/walhistory/synccommit"
	"fencepost/internal/role"
)

// History is what is known of the WAL of one shard. The zero value knows nothing. It is not safe for concurrent use.
type History struct {
	primary          primaryWAL       // of the current primary, or of the last primary while there is none
	flushSamples     lsnSeries        // when the primary was first known to have flushed up to each position
	recordEndSamples lsnSeries        // the flushSamples that are known to lie between two records
	elected          role.Observation // the last argument of ObserveElected
	formerPrimary    *formerPrimary
	standbys         []*standbyState
	forks            []*trackedFork
	syncCommits      synccommit.Tracker
	restored         restoredPrimary
	restoredAsFork   ForkedHost // see RestorePrimaryProgress
	primaryChangedAt time.Time  // when a primary last replaced another
	events           []Event
}

// Event is something to report to the operator: a LostTail, StandbyLeftBehind or StandbyFollowsAgain.
type Event interface{ event() }

// TakeEvents returns and clears the events that have occurred since the last call.
func (t *History) TakeEvents() (news []Event) {
	news, t.events = t.events, nil
	return news
}

// ObserveElected records the last answer of the elected host, whose WAL the history follows. The same answer may be given again. An answer
// of a server without timelines clears the history.
func (t *History) ObserveElected(o role.Observation) {
	if o == t.elected {
		return
	}
	t.elected = o
	switch {
	case o.NoTimelines:
		*t = History{}
	case !hasWriterPosition(o):
	case t.primary.isContinuedBy(o):
		t.advancePrimary(o)
	case !t.primary.isSameWriter(o) || o.Asked.After(t.primary.last.Answered): // otherwise a later answer has overtaken o
		t.switchToNewPrimary(o)
	}
	if hasWriterPosition(o) && o.Source == role.Probe {
		t.primary.isServedReadOnly = o.Verdict == role.ReadOnly
	}
}

// Observe records any host's answer to a probe.
func (t *History) Observe(o role.Observation) {
	if hasWriterPosition(o) {
		t.checkWriterForFork(o)
	}
	switch {
	case o.Verdict == role.InRecovery && o.LSN != 0:
		t.observeStandby(o)
	case !hasWriterPosition(o):
	case t.primary.isContinuedBy(o): // also while it is not elected
		t.advancePrimary(o)
	case t.formerPrimary != nil:
		t.observeFormerPrimary(o)
	}
}

// RetainHosts forgets the hosts that are no longer listed. If the WAL of such a host has forked from the primary's, that fact is kept for
// another unlistedForkTTL.
func (t *History) RetainHosts(listed func(role.Host) bool) {
	t.standbys = slices.DeleteFunc(t.standbys, func(s *standbyState) bool { return !listed(s.last.Host) })
	t.syncCommits.RetainHosts(listed)
	t.expireForks(listed)
}

// hasWriterPosition reports whether o comes from a server out of recovery, and includes its flush position.
func hasWriterPosition(o role.Observation) bool { return o.Verdict.OutOfRecovery() && o.Flushed != 0 }

func (t *History) advancePrimary(o role.Observation) {
	if !o.Asked.After(t.primary.last.Asked) {
		return
	}
	t.primary.add(o)
	if len(t.flushSamples) == 0 || o.Flushed > t.flushSamples.last().lsn {
		t.flushSamples.add(lsnSample{o.Flushed, o.Answered})
		if flushedWholeRecords(o) {
			t.recordEndSamples.add(t.flushSamples.last())
		}
	}
	for _, s := range t.standbys {
		s.compareWithPrimary(o)
		t.trackReceivedLSN(s)
		t.checkStandbyForFork(s, s.observationAsOf(o.Asked))
	}
	if t.formerPrimary != nil {
		t.measureTailFromStandbys(o)
	}
}

// switchToNewPrimary begins to follow the WAL of a new primary, whose first answer is o.
func (t *History) switchToNewPrimary(o role.Observation) {
	old, nonFollowers := t.primary, t.nonFollowingStandbys()
	t.primary = primaryWAL{firstFlush: lsnSample{o.Flushed, o.Answered}}
	t.formerPrimary = nil
	if old.last.SystemID != o.SystemID || old.last.Timeline > o.Timeline { // the positions are not comparable
		t.flushSamples = nil
		t.recordEndSamples = nil
	} else {
		// The server's last recovery ended where it was promoted, or at a later position if it has been restarted since.
		t.primary.forkLSN = o.Recovered
		if o.Recovered == 0 {
			t.primary.forkLSN = o.Flushed
		}
		t.flushSamples = t.flushSamples[:t.flushSamples.indexAfter(t.primary.forkLSN)]
		t.recordEndSamples = t.recordEndSamples[:t.recordEndSamples.indexAfter(t.primary.forkLSN)]
		t.retirePrimary(old, o, nonFollowers)
	}
	for _, s := range t.standbys {
		s.isAheadOfPrimary = false
		s.divergedLSN = 0
		s.receivedByOthers = 0
		s.outcomes = role.RecentCommitStatuses{}
		s.receivedLSN = 0
	}
	t.reviewForksForNewPrimary(old.last, o)
	t.advancePrimary(o)
}

// primaryWAL is the WAL that one primary has written on one timeline.
type primaryWAL struct {
	last       role.Observation
	firstFlush lsnSample // its flush position at its first answer
	forkLSN    uint64    // it has no WAL of its predecessor beyond this position; 0: not known
	// commitBounds limit where commits lie: every commit that was acknowledged before a sample's time lies below the sample's position.
	commitBounds lsnSeries
	// asyncCommitBound is a position below which all commits lie that did not have to wait for a standby.
	asyncCommitBound uint64
	endedTxns        endedTxnSamples
	// outcomes are the commit statuses of the recent transactions, as of the last answer. They are unknown if a transaction has ended since
	// the last answer that included them.
	outcomes role.RecentCommitStatuses
	// isServedReadOnly is set if the primary was read-only at its last probe as the elected host.
	isServedReadOnly bool
}

// isSameWriter reports whether an answer comes from this primary on the same timeline, perhaps after a restart or at another address.
func (l *primaryWAL) isSameWriter(o role.Observation) bool {
	return (o.Host == l.last.Host || o.SameServer(l.last)) && o.SystemID == l.last.SystemID && o.Timeline == l.last.Timeline
}

// isContinuedBy reports whether an answer comes from this primary, with a flush position that has not gone back.
func (l *primaryWAL) isContinuedBy(o role.Observation) bool {
	return l.isSameWriter(o) && o.Flushed >= l.last.Flushed
}

func (l *primaryWAL) add(o role.Observation) {
	l.endedTxns.add(o)
	if o.Outcomes.Known() || o.Ended != l.last.Ended {
		l.outcomes = o.Outcomes
	}
	if len(l.commitBounds) == 0 {
		l.commitBounds.add(lsnSample{o.LSN, o.Asked})
	} else if o.Ended > l.last.Ended {
		l.commitBounds.add(lsnSample{max(o.LSN, l.commitBounds.last().lsn), o.Asked})
	}
	bound := &l.commitBounds[len(l.commitBounds)-1]
	bound.at = o.Asked
	if !o.Synchronous {
		l.asyncCommitBound = bound.lsn
	}
	l.last = o
}
