package hasim

import (
	"flag"
	"slices"
	"testing"
	"time"

	"fencepost/test/kit/fakepg"
)

// Synchronous replication in histories with holds. A commit is acknowledged only once a standby has its WAL, so a primary can have
// commits that nobody was told of. A promoted server that lacks only such commits must get the writes when the old primary dies.

var noQuorumFlag = flag.Bool("no-quorum", false, "as in the tests of past histories: a synchronous standby confirms commits without their WAL")

var brokenReplication = scenario{"synchronous replication breaks", (*process).breakReplication}

func (w *world) confirmsByWAL() bool { return w.withHolds && w.withQuorum && w.plan.synchronous }

// confirm brings a standby to the end of a primary's WAL, and reports whether there was one to bring. With world.mu held.
func (s *server) confirm() bool {
	for _, standby := range s.w.servers {
		if standby.streamsFrom(s) && s.wal.head.has(standby.wal.head) && standby.receive(s.wal.reign, s.wal.head) {
			return true
		}
	}
	return false
}

// showQuorum adds the WAL senders to a primary's answer. A commit that still waits has not ended. With world.mu held.
func (s *server) showQuorum(id *fakepg.Identity) {
	id.StandbyNames = "ANY 1 (standby)"
	for _, standby := range s.w.servers {
		switch {
		case !standby.streamsFrom(s):
		case s.w.plan.monitorLacksPrivileges:
			id.SenderList += fakepg.SenderLine(standby.id.Receiver, "standby", 0)
		default:
			id.SenderList += fakepg.SenderLine(standby.id.Receiver, "standby", standby.id.LSN)
		}
	}
	if s.wal.sendsBackup {
		id.SenderList += fakepg.SenderLine(1<<31, "pg_basebackup", 0)
	}
	for _, t := range s.wal.run.open {
		if t.commit != nil {
			id.Ended--
		}
	}
}

// breakReplication cuts off one standby or all, promotes one seconds later, and kills the primary after another two.
func (w *process) breakReplication() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) == 0 {
		return
	}
	const cut = 3 * time.Second
	promotion := cut + 3*time.Second + w.upTo(time.Second)
	over := promotion + followedLimit + 5*time.Second
	hangs := w.rand.IntN(3) == 0
	if !hangs && w.rand.IntN(2) == 0 {
		list = list[:1]
	}
	w.in(cut, func() {
		if hangs {
			w.trace("event", "the standbys' connections hang")
			w.mark(&w.severed, over-cut)
			return
		}
		for _, s := range list {
			s.detach()
		}
	})
	w.in(promotion, func() {
		heir := w.furthest(list)
		heir.promote(false)
		w.in(2*time.Second, func() {
			primary.crash(w.rand.IntN(2) == 0)
			w.expectTakeover(heir, primary)
		})
	})
	if w.rand.IntN(3) == 0 {
		w.in(cut+w.upTo(promotion+time.Second-cut), func() { w.members[w.place].restart() })
	}
	w.last(over)
}

// expectTakeover tells the oracle of a promoted server that has all the WAL which any standby has received. That is only in a history
// with nothing else in it, because other faults can rightly leave a member unsure who has confirmed what.
func (w *world) expectTakeover(heir, old *server) {
	w.mu.Lock()
	defer w.mu.Unlock()
	hasMore := func(s *server) bool { return s != old && !heir.wal.head.has(s.wal.head) }
	if w.plan.scenarios == 1 && !slices.ContainsFunc(w.servers, hasMore) {
		w.lossless = heir
	}
}

func TestUnacknowledgedCommits(t *testing.T) {
	alone := &rule{plan: func(p *plan) {
		p.synchronous = true
		p.scenarios = 1
	}}
	for seed := uint64(40); seed < 46; seed++ { // In half of these, another standby goes on confirming.
		r := play(t, setup{seed: seed, only: brokenReplication.name, resolves: true, withHolds: true, withQuorum: true, without: alone}, false)
		r.report(t)
	}
}
