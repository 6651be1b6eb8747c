package hasim

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/shard"
)

// The scenarios in which writes are held, and something happens meanwhile. They need the WAL receivers and the recovery positions of
// the histories with resolve_commits, because only those can show what a promoted server lacks and whom the standbys follow.

var noHoldsFlag = flag.Bool("no-holds", false, "as in the tests of past histories: no scenarios of holds, and monitors have privileges")

var holdScenarios = []scenario{
	{"a standby is promoted behind", (*process).promoteBehind},
	{"a standby is promoted behind", (*process).promoteBehind},
	{"a standby is promoted behind", (*process).promoteBehind},
	{"the standbys go over", (*process).moveStandbys},
	{"the standbys go over", (*process).moveStandbys},
	{"another address after a failover", (*process).renumberSuccessor},
	{"a command at any moment", (*process).commandAnyTime},
}

// show makes a server answer as it is now. With world.mu held.
func (s *server) show() {
	id := s.id
	if s.w.withHolds {
		id.Ended = 1 + s.wal.head.commits
		id.Disconnected = id.Receiver == 0
	}
	if s.w.hasWAL() {
		id.Senders = s.senders()
	}
	if s.w.confirmsByWAL() && s.wal.run != nil {
		s.showQuorum(&id)
	}
	if id.InRecovery && s.w.plan.monitorLacksPrivileges {
		id.Timeline = s.wal.controlTimeline
	}
	s.pg.SetIdentity(id)
}

// senders counts the standbys and the backup that read from a server. With world.mu held.
func (s *server) senders() (n int) {
	if s.wal.sendsBackup {
		n++
	}
	for _, standby := range s.w.servers {
		if standby.streamsFrom(s) || standby.followsWithoutReceiver(s) {
			n++
		}
	}
	return n
}

// streamsFrom reports whether a standby's WAL receiver is connected to a primary. With world.mu held.
func (s *server) streamsFrom(p *server) bool {
	return s.id.Receiver != 0 && s.wal.receiver.reign.of == p
}

// followsWithoutReceiver stands in for streamsFrom in the histories that do not track WAL receivers. With world.mu held.
func (s *server) followsWithoutReceiver(p *server) bool {
	isStandby := s.life == alive && s.id.InRecovery
	hasItsTimeline := !p.id.InRecovery && s.id.Timeline == p.id.Timeline
	return !s.w.resolves && isStandby && hasItsTimeline
}

// detach keeps all WAL from a standby until it is pointed at a new primary, or restarted.
func (s *server) detach() {
	s.w.trace("event", "%s receives nothing", s)
	s.change(func() { s.wal.detachedFrom = s.wal.reign })
}

func (s *server) isDetached() bool {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	return s.wal.detachedFrom == s.wal.reign
}

// backUp takes a base backup from a server.
func (s *server) backUp(lasts time.Duration) {
	s.w.trace("event", "a base backup of %s", s)
	s.change(func() { s.wal.sendsBackup = true })
	time.AfterFunc(lasts, func() { // also if the cluster is whole by then
		s.w.later(0, func() { s.change(func() { s.wal.sendsBackup = false }) })
	})
}

// promoteBehind promotes a standby beside the healthy primary, as a rule seconds after it was cut off. Up to three things happen
// during the hold.
func (w *process) promoteBehind() {
	primary, list := w.primary(), slices.DeleteFunc(w.standbys(), (*server).isDetached)
	if primary == nil || len(list) == 0 {
		return
	}
	copied := list[0]
	copied.detach()
	promotion := pick(w.rand, 0, 4*time.Second, 4*time.Second, 4*time.Second) + w.upTo(time.Second)
	w.in(promotion, func() { copied.promote(false) })
	const hold = 5 * time.Second
	for range 1 + w.rand.IntN(3) {
		w.in(promotion+w.upTo(hold), func() { w.members[w.place].disturbHold(primary, copied) })
	}
	over := promotion + hold + 2*time.Second
	if w.rand.IntN(2) == 0 {
		w.in(over, func() { copied.start(w.upTo(time.Second), true, primary.timeline()) })
	}
	w.last(over)
}

// disturbHold lets one thing happen to the old primary, the promoted server or this member.
func (w *process) disturbHold(primary, copied *server) {
	switch w.rand.IntN(12) {
	case 0, 1, 2, 3, 4:
		w.absent(primary)
	case 5:
		w.absent(copied)
	case 6:
		w.forgetWhileHanging(copied)
	case 7:
		w.forget()
	case 8:
		w.accept(pick(w.rand, copied, copied, primary))
	case 9:
		w.renumber(pick(w.rand, copied, primary))
	default:
		w.restart()
	}
}

// absent takes a server away for a short time: it restarts, a proxy in front of it does, or it hangs.
func (w *world) absent(s *server) {
	if l, _ := s.state(); l != alive {
		return
	}
	away := w.upTo(pick(w.rand, 500*time.Millisecond, 3*time.Second))
	boot := func() {
		if l, _ := s.state(); l == dead {
			s.start(w.upTo(300*time.Millisecond), false, 0)
		}
	}
	switch w.rand.IntN(4) {
	case 0:
		s.shutdown()
		w.in(away, boot)
	case 1:
		s.crash(w.rand.IntN(2) == 0)
		w.in(away, boot)
	case 2:
		w.trace("event", "the proxy of %s restarts for %v", s, away)
		s.link.set(func(l *link) { l.refuses = time.Now().Add(away) })
		s.link.breakAll()
	default:
		s.freeze(true)
		w.in(away, func() { s.freeze(false) })
	}
}

// forgetWhileHanging runs FORGET just before a promoted server wakes, whose last answer is too old to count by then.
func (w *process) forgetWhileHanging(copied *server) {
	hangs := w.plan.base.Election.TTL + w.upTo(time.Second)
	copied.freeze(true)
	w.in(hangs, func() { w.members[w.place].forget() })
	w.in(hangs+w.upTo(2*time.Second), func() { copied.freeze(false) })
	w.last(hangs + 4*time.Second)
}

// moveStandbys is a failover by a manager whose agent on the primary hangs. The old primary stays writable for long.
func (w *process) moveStandbys() {
	primary, list := w.primary(), w.standbys()
	if primary == nil || len(list) < 2 {
		return
	}
	if w.rand.IntN(3) == 0 {
		pick(w.rand, list...).backUp(500 * time.Millisecond)
	}
	w.in(time.Second, func() {
		for _, s := range list {
			s.detach()
		}
	})
	promotion := time.Second + w.upTo(pick(w.rand, 100*time.Millisecond, 4*time.Second))
	moves := promotion + w.upTo(2*time.Second)
	w.in(promotion, func() {
		heir := w.furthest(list)
		heir.promote(false)
		w.in(moves-promotion, func() { w.follow(heir) })
	})
	w.perhapsRestart(moves + time.Second)
	over := moves + followedLimit + 4*time.Second
	w.rejoin(primary, over)
	w.last(over)
}

// furthest is the server with the most WAL.
func (w *world) furthest(list []*server) *server {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.MaxFunc(list, func(a, b *server) int { return cmp.Compare(a.id.LSN, b.id.LSN) })
}

// renumberSuccessor lists the new primary under another address, some time after a failover.
func (w *process) renumberSuccessor() {
	w.quickFailover()
	after := 4*time.Second + w.upTo(3*time.Second)
	w.in(after, func() {
		if p := w.primary(); p != nil {
			w.renumber(p)
		}
	})
	w.last(after + 2*time.Second)
}

// renumber lists a server under a new address. The old one still leads there. Each member reloads its settings, or restarts.
func (w *world) renumber(s *server) {
	i := slices.IndexFunc(w.plan.full, func(h shard.HostSetting) bool { return h.Addr == s.addr })
	if i < 0 || s == w.lost || w.at(s.addr) != s {
		return
	}
	w.mu.Lock()
	addr := fmt.Sprintf("10.0.1.%d:5432", len(w.routes))
	w.trace("event", "%s is now listed as %s", s.addr, addr)
	s.addr = addr
	w.routes[addr] = s
	w.plan.full = slices.Clone(w.plan.full)
	w.plan.full[i].Addr = addr
	w.mu.Unlock()
	for _, p := range w.members {
		if w.plan.files && w.rand.IntN(4) > 0 {
			p.restartWith(true)
		} else {
			p.configure(w.plan.full)
		}
	}
}

// commandAnyTime runs FORGET or ACCEPT in the middle of whatever comes next.
func (w *process) commandAnyTime() {
	w.in(w.upTo(5*time.Second), func() {
		if p := w.members[w.place]; w.rand.IntN(2) == 0 {
			p.forget()
		} else {
			p.accept(w.any())
		}
	})
}
