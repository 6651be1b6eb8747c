package hasim

import (
	"time"
)

// The scenarios in which processes see different things, or nothing for a while.

var fleetScenarios = []scenario{
	{"restart", (*process).restart},
	{"restart", (*process).restart},
	{"frozen process", (*process).standStill},
	{"partition of the fleet", (*process).split},
	{"blind to a server", (*process).blindAny},
	{"promoted unseen", (*process).promoteUnseen},
	{"promoted unseen", (*process).promoteUnseen},
	{"promoted unseen", (*process).promoteUnseen},
	{"two promoted", (*process).promoteTwo},
	{"two promoted", (*process).promoteTwo},
	{"SWITCHOVER", (*process).switchoverByConsole},
	{"SWITCHOVER of a fleet in two parts", (*process).switchoverApart},
}

// standStill freezes this process, or all; perhaps another server is promoted meanwhile, and the old primary lives.
func (w *process) standStill() {
	d := w.upTo(6 * time.Second)
	for _, p := range w.members {
		if !p.dead.Load() && !p.frozen.Load() && (p == w || w.rand.IntN(2) == 0) {
			p.freeze(d)
		}
	}
	if w.rand.IntN(2) == 0 {
		w.promoteBeside(w.upTo(d))
	}
}

// promoteBeside promotes a standby while the old primary lives, which is put right much later.
func (w *world) promoteBeside(after time.Duration) {
	p := w.primary()
	if p == nil {
		return
	}
	w.failover(after, false)
	w.rejoin(p, after+4*time.Second+w.upTo(4*time.Second))
}

func (w *process) split() {
	for _, p := range w.members {
		p.land(w.rand.IntN(2))
	}
	w.in(w.upTo(5*time.Second), func() {
		for _, p := range w.members {
			p.land(0)
		}
	})
}

func (w *process) blindAny() {
	list := []*server{w.any()}
	w.trace("event", "does not reach %s", list[0])
	w.blind(list, true)
	w.in(w.upTo(6*time.Second), func() { w.blind(list, w.frozen.Load()) })
}

// promoteUnseen promotes a standby that only some members reach, while the old primary goes on and is reached by all. The new
// one may fall silent later, and members are started anew, those that have seen it, too; or all at once, and who has seen it has lost its
// state file: the word of the others is all there is.
func (w *process) promoteUnseen() {
	old, list := w.primary(), w.standbys()
	if old == nil || len(list) == 0 {
		return
	}
	next := list[0]
	for _, p := range w.members {
		if p != w {
			p.trace("event", "does not reach %s", next)
			p.blind([]*server{next}, true)
		}
	}
	w.in(w.upTo(500*time.Millisecond), func() { next.promote(false) })
	quiet := 500*time.Millisecond + w.upTo(time.Second)
	if w.rand.IntN(3) > 0 {
		w.in(quiet, func() { next.freeze(true) })
	}
	over := quiet + 3*time.Second + w.upTo(4*time.Second)
	outage := w.plan.files && w.rand.IntN(2) == 0
	if outage {
		over += 3 * time.Second
		w.until = later(w.until, time.Now().Add(over))
	}
	for _, p := range w.members {
		switch {
		case outage:
			w.in(quiet+contact, func() { w.members[p.place].restartWith(p != w) })
		case w.rand.IntN(2) == 0:
			w.in(quiet+w.upTo(2*time.Second), func() { w.members[p.place].restart() })
		}
	}
	w.in(over, func() {
		next.freeze(false)
		for _, p := range w.members {
			p.blind([]*server{next}, p.frozen.Load())
		}
	})
	w.rejoin(old, over+w.upTo(time.Second))
}

// promoteTwo promotes two standbys at once, of which members reach one each at first.
func (w *process) promoteTwo() {
	p, list := w.primary(), w.standbys()
	if p == nil || len(list) < 2 {
		return
	}
	p.crash(false)
	for i, m := range w.members {
		m.blind(list[i%2:i%2+1], true)
	}
	w.in(w.upTo(500*time.Millisecond), func() { list[0].promote(false); list[1].promote(false) })
	open := time.Second + w.upTo(2*time.Second)
	if w.rand.IntN(2) == 0 { // sessions begin on both servers before their members hear of each other
		w.land(1)
		w.in(open, func() { w.members[w.place].land(0) })
		open += 2 * time.Second
		w.until = later(w.until, time.Now().Add(open))
	}
	w.in(open, func() {
		for _, m := range w.members {
			m.blind(list[:2], m.frozen.Load())
		}
	})
	w.in(open+3*time.Second+w.upTo(2*time.Second), func() { list[1].start(w.upTo(time.Second), true, list[0].timeline()) })
	w.rejoin(p, open+w.upTo(5*time.Second))
}

// endIdle ends all idle sessions of the primary, or one, and the monitors', as operators and their scripts do; the next connects
// may be reset for a moment. The next commits lose their answers, which is where a wrong replay writes twice.
func (w *process) endIdle() {
	p := w.primary()
	if p == nil {
		return
	}
	w.trace("event", "the idle sessions of %s are ended", p)
	p.pg.KillIdle(0)
	p.drops.Store(4)
}

// freezeStandby freezes a standby for longer than it may keep a read waiting.
func (w *world) freezeStandby() {
	list := w.standbys()
	if len(list) == 0 || w.plan.base.Election.UnhealthyAfter > 2*time.Second {
		return
	}
	d := w.plan.base.Election.UnhealthyAfter + w.plan.wait + settled + 2*time.Second
	w.until = later(w.until, time.Now().Add(d))
	list[0].freeze(true)
	w.in(d, func() { list[0].freeze(false) })
}

// switchoverApart gives SWITCHOVER at a member that has not heard another one for a while.
func (w *process) switchoverApart() {
	w.land(1)
	w.until = later(w.until, time.Now().Add(12*time.Second))
	w.in(6*time.Second, func() { w.members[w.place].switchoverByConsole() })
	w.in(9*time.Second+w.upTo(2*time.Second), func() { w.members[w.place].land(0) })
}
