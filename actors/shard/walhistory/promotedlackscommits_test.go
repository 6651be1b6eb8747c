package walhistory

import (
	"testing"
	"time"

	"fencepost/internal/role"
)

// lacks asks about a server that answers out of recovery now, with its recovery ended at fork.
func (w *world) lacks(h role.Host, timeline uint32, fork uint64, changes ...change) bool {
	o := role.Observation{Host: h, Verdict: role.Writable, SystemID: 7, Timeline: timeline, Started: time.Unix(int64(h[0]), 0),
		Recovered: fork, Writing: role.Writing{Flushed: fork + 50}, Asked: w.now, Answered: w.now}
	for _, c := range changes {
		c(&o)
	}
	_, lacks := w.LacksOldCommits(o, PrimaryID{Host: "a", SystemID: 7, Timeline: 1}, false)
	return lacks
}

func TestLacksOldCommits(t *testing.T) {
	// In each history the primary a has flushed up to 100, and the standby b has all of that.
	commit := func(w *world) { w.primary("a", 1, 900, 2) }
	commitSlowly := func(w *world) {
		for _, count := range []uint64{10, 20, 30} {
			w.pass(OldCommitAge)
			w.primary("a", 1, 900+count, count)
		}
	}
	ended := func(count uint64) change { return func(o *role.Observation) { o.Ended = count } }
	withoutReceiver := func(o *role.Observation) { o.LagKnown = false }
	for name, c := range map[string]struct {
		history func(w *world) bool
		want    bool
	}{
		"a healthy standby that lacks the last moment": {want: false, history: func(w *world) bool {
			commit(w)
			w.standby("b", 1, 100)
			return w.lacks("b", 2, 100)
		}},
		"a standby that was cut off seconds ago": {want: true, history: func(w *world) bool {
			commit(w)
			w.pass(3 * time.Second)
			w.standby("b", 1, 100)
			return w.lacks("b", 2, 100)
		}},
		"the same, when the primary has switched to a new WAL file since": {want: true, history: func(w *world) bool {
			w.primary("a", 1, 16<<20, 2)
			w.pass(3 * time.Second)
			w.standby("b", 1, 100)
			return w.lacks("b", 2, 100)
		}},
		"the same, while the primary made only checkpoints": {want: false, history: func(w *world) bool {
			w.primary("a", 1, 900, 1)
			w.pass(3 * time.Second)
			w.standby("b", 1, 100)
			return w.lacks("b", 2, 100)
		}},
		"the same, while the primary made only a rollback": {want: false, history: func(w *world) bool {
			w.primary("a", 1, 900, 2, outcomes("ca"))
			w.pass(3 * time.Second)
			w.standby("b", 1, 100, outcomes("c"))
			return w.lacks("b", 2, 100)
		}},
		"the same, while it made a rollback and a commit": {want: true, history: func(w *world) bool {
			w.primary("a", 1, 900, 3, outcomes("cac"))
			w.pass(3 * time.Second)
			w.standby("b", 1, 100, outcomes("c"))
			return w.lacks("b", 2, 100)
		}},
		"a standby that may have been promoted unseen, before the commits": {want: false, history: func(w *world) bool {
			commit(w)
			w.pass(time.Minute)
			return w.lacks("b", 2, 100)
		}},
		"one that was down since then": {want: true, history: func(w *world) bool {
			commit(w)
			w.pass(time.Minute)
			return w.lacks("b", 2, 100, restarted)
		}},
		"a recovery that was told to stop before what it had received": {want: true, history: func(w *world) bool {
			commit(w)
			w.standby("b", 1, 100, received(900))
			return w.lacks("b", 2, 100, restarted)
		}},
		"the same, when it is seen in recovery after its restart": {want: true, history: func(w *world) bool {
			commit(w)
			w.standby("b", 1, 100, received(900))
			w.standby("b", 1, 100, restarted, withoutReceiver)
			return w.lacks("b", 2, 100, restarted)
		}},
		"the same, when it is seen in recovery on its new timeline": {want: true, history: func(w *world) bool {
			commit(w)
			w.standby("b", 1, 100, received(900))
			w.standby("b", 2, 100, received(900))
			return w.lacks("b", 2, 100)
		}},
		"a standby that had other WAL, was rebuilt and lacks the last moment": {want: false, history: func(w *world) bool {
			w.standby("b", 1, 5000)
			commit(w)
			w.standby("b", 1, 100, restarted)
			return w.lacks("b", 2, 100, restarted)
		}},
		"one that had received more of an earlier primary": {want: false, history: func(w *world) bool {
			w.standby("b", 1, 100, received(5000))
			w.primary("c", 2, 150, 1, recovered(100))
			w.primary("c", 2, 900, 2, recovered(100))
			w.standby("b", 2, 150, restarted, withoutReceiver)
			return w.lacks("b", 3, 150, restarted)
		}},
		"a clone on the primary's timeline": {want: true, history: func(w *world) bool {
			commit(w)
			w.pass(3 * time.Second)
			return w.lacks("c", 1, 100)
		}},
		"the primary's own disk at another address": {want: false, history: func(w *world) bool {
			commit(w)
			w.pass(3 * time.Second)
			return w.lacks("c", 1, 900)
		}},
		"a clone that has more WAL than the primary, and fewer transactions": {want: true, history: func(w *world) bool {
			commitSlowly(w)
			return w.lacks("c", 1, 5000, ended(2))
		}},
		"a stale standby that was promoted, used and restarted": {want: true, history: func(w *world) bool {
			commitSlowly(w)
			return w.lacks("b", 2, 5000, ended(2), restarted)
		}},
		"a current standby that was promoted, used and restarted": {want: false, history: func(w *world) bool {
			commitSlowly(w)
			return w.lacks("b", 2, 5000, ended(31), restarted)
		}},
		"the primary's own disk, after a crash that has cost the last moment's transactions": {want: false, history: func(w *world) bool {
			commitSlowly(w)
			return w.lacks("c", 1, 5000, ended(20))
		}},
		"a backup from before this process started": {want: true, history: func(w *world) bool { return w.lacks("c", 2, 40) }},
	} {
		w := newWorld(t)
		w.primary("a", 1, 100, 1)
		w.pass(time.Second)
		w.primary("a", 1, 100, 1)
		w.standby("b", 1, 100)
		if got := c.history(w); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
