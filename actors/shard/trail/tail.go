package trail

import (
	"fmt"
	"time"

	"fencepost/internal/role"
)

// Tail is WAL of a former primary that its successor does not have.
type Tail struct {
	From, To role.Host
	SystemID uint64 // of the cluster
	Timeline uint32 // of From
	Fork     uint64 // To has nothing of From beyond this position
	Bytes    uint64 // at least
	// Told is the Bytes of the lost Tail that this one corrects; 0: it is the first of its failover.
	Told uint64
	// Lost: acknowledged commits may be in it. If not, From made its commits wait for a standby, and no standby was seen to have it.
	Lost bool
	// Since is the last time at which all that was acknowledged had a position that arrived. With Earlier no such time is known, and
	// Since is one at which that was over.
	Since   time.Time
	Earlier bool
}

func (Tail) effect() {}

// String tells it to an operator.
func (t Tail) String() string {
	text := fmt.Sprintf("at least %d bytes of WAL of %s, from %X/%X on, did not arrive at %s: ", t.Bytes, t.From, t.Fork>>32, uint32(t.Fork), t.To)
	since := t.Since.UTC().Format("2006-01-02 15:04:05.000 UTC")
	if !t.Lost {
		return text + "replication was synchronous, so only commits that did not wait for a listed standby can be missing"
	}
	text += "commits acknowledged since " + since + " may be missing"
	if t.Earlier {
		text += ", and earlier ones too"
	}
	return text + "; to check, look for COMMIT records in that WAL with pg_waldump"
}

// settle is how long after an election the former primary may still finish what clients had sent it.
const settle = time.Second

// former is the line of the primary before this one. What it took after its last probe is known only if it answers again, or from
// a host that holds it.
type former struct {
	line
	tail     Tail   // as told last
	bound    uint64 // of the commits at that time
	replaced time.Time
	over     bool   // it has had its last word as a primary
	own      uint64 // what it holds of the line as a standby
	others   uint64 // what any other host has received of the line
	received uint64 // by the successor
	// inherited are the transactions that the successor had replayed at its last answer as a standby.
	inherited role.Outcomes
	// witnesses are the standbys' positions since it was replaced.
	witnesses map[role.Host]uint64
	// dismissed are the hosts that have no more to say of the line.
	dismissed map[role.Host]bool
}

// replace takes the first answer of a new primary.
func (t *Trail) replace(old line, heir role.Observation, strangers map[role.Host]bool) {
	tail := Tail{From: old.last.Host, To: heir.Host, SystemID: old.last.SystemID, Timeline: old.last.Timeline, Fork: t.line.fork}
	t.former = &former{line: old, tail: tail, replaced: heir.Answered,
		witnesses: map[role.Host]uint64{}, dismissed: strangers}
	s := t.standby(heir.Host)
	if s == nil {
		return
	}
	t.former.others, t.former.received = s.others, s.last.LSN
	// A restart can take WAL away, and on a timeline in between the same IDs mean other transactions.
	if s.last.SameServer(heir) && heir.Timeline == old.last.Timeline+1 {
		t.former.inherited = s.outcomes
	}
}

// allCommitsArrived reports whether the successor has every commit that the former primary had at its last answer. Positions cannot show
// that once a rollback has followed. A commit that waits for a synchronous standby is in the WAL long before its outcome shows it, so
// there only positions count.
func (f *former) allCommitsArrived() bool {
	return !f.last.Synchronous && f.inherited.HasAllCommitsOf(f.outcomes)
}

// heardFormer takes an answer out of recovery that is not the primary's.
func (t *Trail) heardFormer(o role.Observation) {
	f := t.former
	if f.over || !f.goesOn(o) || !o.Asked.After(f.last.Asked) {
		return
	}
	restarted := !o.Started.Equal(f.last.Started)
	if restarted { // only what its crash recovery found was written while it was the primary
		o.LSN, o.Flushed, o.Synchronous = o.Recovered, o.Recovered, f.last.Synchronous
	}
	f.over = restarted || o.Asked.Sub(f.replaced) >= settle
	if o.Flushed >= f.last.Flushed {
		f.add(o)
	}
	t.tell(f.over && f.commits.last().lsn != f.bound)
}

// tell reports the former primary's tail when it is first seen, when it turns out to be lost, and after a last word if it has grown.
func (t *Trail) tell(final bool) {
	f := t.former
	tail, end, bound := f.tail, uint64(0), f.commits.last().lsn
	missing := func(lsn uint64) bool { return !reached(tail.Fork, f.received, lsn) }
	for _, lsn := range []uint64{f.last.Flushed, f.own, f.others} {
		if missing(lsn) {
			end = max(end, lsn)
		}
	}
	if end == 0 {
		return
	}
	// A commit is acknowledged once a standby has it, or without one once the primary has. WAL that no probe saw may hold commits.
	mayBeMissing := func(commits uint64) bool { return commits > tail.Fork && !f.allCommitsArrived() }
	acknowledged := func(lsn uint64) bool { return missing(lsn) && (mayBeMissing(bound) || lsn > f.last.LSN) }
	tail.Bytes = end - tail.Fork
	tail.Lost = f.tail.Lost || mayBeMissing(f.unguarded) || acknowledged(f.others) || !f.last.Synchronous && acknowledged(f.own)
	switch {
	case !tail.Lost && (!f.last.Synchronous || f.tail.Bytes != 0): // checkpoints, rollbacks and the like, or told
		return
	case f.tail.Lost && (!final || tail.Bytes <= f.tail.Bytes):
		return
	case f.tail.Lost:
		tail.Told = f.tail.Bytes
	}
	i := f.commits.after(tail.Fork)
	if tail.Earlier = i == 0; tail.Earlier {
		tail.Since = f.first.at
	} else {
		tail.Since = f.commits[i-1].at
	}
	f.tail, f.bound, t.news = tail, bound, append(t.news, tail)
}
