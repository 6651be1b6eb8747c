// Package trail remembers where the primary's WAL ended at each of its answers, and measures against that: how far a standby lags,
// whether it is left behind on another timeline or has forked, and what a new primary lacks of the old one's WAL. It is pure.
//
// A standby cannot say that of itself: one that receives nothing has replayed all that it has. All times are of this process's
// clock, and every figure is a lower bound. The election uses only lacks.go and acknowledged.go. Decision 0038 has the reasons.
package trail

import (
	"slices"
	"time"

	"fencepost/actors/shard/trail/confirmed"
	"fencepost/internal/role"
)

// Trail is what is known of the WAL of one shard. The zero value knows nothing. It is not safe for concurrent use.
type Trail struct {
	line     line             // of the primary, or of the last one
	flushed  series           // at: when the primary was first known to have flushed that far
	whole    series           // those of flushed that are known to lie between two records
	elected  role.Observation // as given last
	former   *former
	standbys []*standby
	forks    []*fork
	ledger   confirmed.Ledger
	recalled recalledPrimary
	earlier  ForkedHost // see RecallPrimary
	replaced time.Time  // when the line last took the place of another
	news     []Effect
}

// Effect is something to tell the operator: a Tail, LeftBehind or Follows.
type Effect interface{ effect() }

// News returns what there is to tell since the last call.
func (t *Trail) News() (news []Effect) {
	news, t.news = t.news, nil
	return news
}

// Elected takes the last answer of the elected host. The same one may be given again.
func (t *Trail) Elected(o role.Observation) {
	if o == t.elected {
		return
	}
	switch t.elected = o; {
	case o.NoTimelines:
		*t = Trail{}
	case !positioned(o):
	case t.line.goesOn(o):
		t.advance(o)
	case !t.line.wrote(o) || o.Asked.After(t.line.last.Answered): // else a later answer has overtaken it
		t.succeed(o)
	}
}

// Heard takes an answer of any host.
func (t *Trail) Heard(o role.Observation) {
	if positioned(o) {
		t.checkWriter(o)
	}
	switch {
	case o.Verdict == role.InRecovery && o.LSN != 0:
		t.heardStandby(o)
	case !positioned(o):
	case t.line.goesOn(o): // also while it is not elected
		t.advance(o)
	case t.former != nil:
		t.heardFormer(o)
	}
}

// Keep forgets the standbys that are no longer listed.
func (t *Trail) Keep(listed func(role.Host) bool) {
	t.standbys = slices.DeleteFunc(t.standbys, func(s *standby) bool { return !listed(s.last.Host) })
	t.ledger.Keep(listed)
	t.expireForks(listed)
}

func positioned(o role.Observation) bool { return o.Verdict.OutOfRecovery() && o.Flushed != 0 }

func (t *Trail) advance(o role.Observation) {
	if !o.Asked.After(t.line.last.Asked) {
		return
	}
	t.line.add(o)
	if len(t.flushed) == 0 || o.Flushed > t.flushed.last().lsn {
		t.flushed.add(mark{o.Flushed, o.Answered})
		if flushedWholeRecords(o) {
			t.whole.add(t.flushed.last())
		}
	}
	for _, s := range t.standbys {
		s.compare(o)
		t.noteReceived(s)
		t.checkStandby(s, s.answeredBy(o.Asked))
	}
	if t.former != nil {
		t.question(o)
	}
}

// succeed begins the line of a new primary.
func (t *Trail) succeed(o role.Observation) {
	old, strangers := t.line, t.strangers()
	t.line, t.former = line{first: mark{o.Flushed, o.Answered}}, nil
	if old.last.SystemID != o.SystemID || old.last.Timeline > o.Timeline { // no position compares
		t.flushed = nil
		t.whole = nil
	} else {
		// Where the server's last recovery ended is where it was promoted, or later if it has been restarted since.
		if t.line.fork = o.Recovered; o.Recovered == 0 {
			t.line.fork = o.Flushed
		}
		t.flushed = t.flushed[:t.flushed.after(t.line.fork)]
		t.whole = t.whole[:t.whole.after(t.line.fork)]
		t.replace(old, o, strangers)
	}
	for _, s := range t.standbys {
		s.ahead, s.beyond, s.others = false, 0, 0
		s.outcomes = role.Outcomes{}
		s.received = 0
	}
	t.reviewForks(old.last, o)
	t.advance(o)
}

// line is the WAL that one primary has written on one timeline.
type line struct {
	last  role.Observation
	first mark   // flushed at its first answer
	fork  uint64 // it has nothing of its predecessor beyond this; 0: not known
	// commits bound the commits: all that were acknowledged before a mark's time lie below its position.
	commits series
	// unguarded is such a bound for the commits that did not have to wait for a standby.
	unguarded uint64
	ended     endedCounts
	// outcomes cover every transaction that had ended at the last answer, or are not known.
	outcomes role.Outcomes
}

// wrote reports whether an answer is of the line's server, perhaps after a restart or under another address.
func (l *line) wrote(o role.Observation) bool {
	return (o.Host == l.last.Host || o.SameServer(l.last)) && o.SystemID == l.last.SystemID && o.Timeline == l.last.Timeline
}

// goesOn reports whether an answer continues the line.
func (l *line) goesOn(o role.Observation) bool { return l.wrote(o) && o.Flushed >= l.last.Flushed }

func (l *line) add(o role.Observation) {
	l.ended.add(o)
	if o.Outcomes.Known() || o.Ended != l.last.Ended {
		l.outcomes = o.Outcomes
	}
	if len(l.commits) == 0 {
		l.commits.add(mark{o.LSN, o.Asked})
	} else if o.Ended > l.last.Ended {
		l.commits.add(mark{max(o.LSN, l.commits.last().lsn), o.Asked})
	}
	bound := &l.commits[len(l.commits)-1]
	if bound.at = o.Asked; !o.Synchronous {
		l.unguarded = bound.lsn
	}
	l.last = o
}
