package hasim

import (
	"testing"
	"time"

	"fencepost/test/kit/fakepg"
)

// The scenarios in which a standby has other WAL than the primary under the same timeline number. They need fresh reads, because
// only then do servers have histories.

var forkScenarios = []scenario{
	{"a rehearsal copy is put back", (*process).putRehearsalBack},
	{"standbys of an unlisted clone", (*process).followUnlistedClone},
}

// putRehearsalBack promotes a standby, perhaps with another one below it, and makes it a standby again without a rewind. A failover
// then uses its timeline number again.
func (w *process) putRehearsalBack() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) < 2 {
		return
	}
	copied, heir, cascade := list[0], list[1], list[2:]
	copied.promote(false)
	for _, s := range cascade {
		if !s.forks(copied) {
			s.streamFrom(copied)
		}
	}
	over := 200*time.Millisecond + w.upTo(2*time.Second)
	w.in(over, copied.restartWithoutRewind)
	w.in(over+time.Second, func() { w.members[w.place].forget() })
	failover := over + 2*time.Second + w.upTo(time.Second)
	w.in(failover, func() {
		primary.crash(false)
		heir.promote(false)
		for _, s := range append([]*server{copied}, cascade...) {
			if s.timeline() == heir.timeline() {
				s.streamFrom(heir)
			}
		}
	})
	w.perhapsRestart(failover + 2*time.Second)
	w.last(failover + 4*time.Second)
}

// streamFrom points a standby at a primary, whether it can replay that one's WAL or not.
func (s *server) streamFrom(p *server) {
	s.change(func() {
		if s.id.InRecovery && p.writes() {
			s.id.Timeline = p.id.Timeline
			s.wal.reign = p.wal.reign
		}
	})
}

// restartWithoutRewind starts a server as a standby with all the WAL that it has.
func (s *server) restartWithoutRewind() {
	s.change(func() { s.wal.skipsRewind = true })
	s.start(s.w.upTo(300*time.Millisecond), true, s.timeline())
	s.change(func() { s.wal.skipsRewind = false })
}

// followUnlistedClone gives some standbys the WAL of a clone that no member knows. It comes in bursts, so that these standbys and
// the primary overtake each other.
func (w *process) followUnlistedClone() {
	list := w.standbys()
	if len(list) == 0 {
		return
	}
	const lasts = 5 * time.Second
	list = list[:1+w.rand.IntN(len(list))]
	clone := &reign{timeline: list[0].timeline(), sharesTimeline: true}
	list[0].change(func() { clone.head = list[0].wal.head })
	for _, s := range list {
		w.trace("event", "%s follows an unlisted clone", s)
		s.change(func() { s.wal.reign = clone })
	}
	for range 8 {
		w.in(w.upTo(lasts), func() {
			w.mu.Lock()
			for range 1 + w.chance.IntN(30) {
				clone.head = w.nextRecord(clone, clone.head, "a write on the clone")
			}
			head := clone.head
			w.mu.Unlock()
			for _, s := range list {
				s.replay(clone, head)
			}
		})
	}
	w.perhapsRestart(lasts)
	w.last(lasts)
}

// nextRecord makes the record that a reign writes after another. All records have one length, so two histories meet at equal
// positions all the time. With setup.withForks they differ in their transaction IDs there: docs/reads.md says that histories which
// agree in both cannot be told apart. With world.mu held.
func (w *world) nextRecord(by *reign, prev *record, text string) *record {
	r := &record{prev: prev, lsn: prev.lsn + fakepg.WALStep, timeline: by.timeline, text: text, extraXIDs: prev.extraXIDs, lastXID: prev.lastXID, commits: prev.commits}
	if w.withForks && by.sharesTimeline {
		r.extraXIDs += 1 + w.chance.Uint64N(1000)
	}
	return r
}

func TestForkScenarios(t *testing.T) {
	seeds := uint64(10)
	if testing.Short() {
		seeds = 1
	}
	for _, s := range forkScenarios {
		for seed := range seeds {
			r := play(t, setup{seed: seed, only: s.name, fresh: true, withForks: true}, false)
			r.report(t)
		}
	}
}
