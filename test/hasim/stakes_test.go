package hasim

import (
	"slices"
	"time"

	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/test/kit/fakepg"
)

// The scenarios in which Fencepost itself can do the harm: by what it ends, or by what it makes of a little trouble.

var (
	stakeScenarios = []scenario{
		{"sessions are ended", (*process).endSessions},
		{"sessions are ended", (*process).endSessions},
		{"standbys are cut off", (*process).sever},
		{"connects are refused", (*process).refuseConnects},
		{"a standby returns as a stranger", (*process).returnAsStranger},
		{"promoted unwatched", (*process).promoteUnwatched},
		{"promoted beside", (*process).promoteBesideReaders},
	}
	fleetStakeScenarios = []scenario{
		{"an address leads back", (*process).leadBack},
		{"promoted unlisted", (*process).promoteUnlisted},
	}
)

// mark notes that something lasts for a time from now. t is guarded by world.mu.
func (w *world) mark(t *time.Time, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*t = later(*t, time.Now().Add(d))
}

// last keeps the repair away for a time.
func (w *world) last(d time.Duration) { w.until = later(w.until, time.Now().Add(d)) }

// endSessions is KILL or a shutdown, while the primary's answers are slow: commits are unanswered then.
func (w *process) endSessions() {
	if p := w.primary(); p != nil && w.rand.IntN(4) > 0 {
		p.slow(0, w.upTo(time.Second))
		w.in(time.Second, func() { p.slow(0, 0) })
	}
	w.in(w.upTo(time.Second), w.endAll)
}

func (w *process) endAll() {
	m := pick[any](w.rand, &frontend.Kill{Database: "db", Reply: make(chan bool, len(w.sessions))}, &frontend.Drain{AtOnce: true}, &frontend.Drain{})
	w.trace("event", "an operator ends the sessions: %T", m)
	w.mark(&w.ended, 0)
	for _, s := range w.sessions {
		w.system.Root.Send(s, m)
	}
	if _, kill := m.(*frontend.Kill); kill {
		w.in(time.Millisecond, func() { w.control(lane.Kill) })
	}
}

// sever keeps all WAL from the standbys. Meanwhile sessions are ended, or the primary fails.
func (w *process) sever() {
	d := time.Second + w.upTo(4*time.Second)
	w.trace("event", "no standby receives anything for %v", d)
	w.mark(&w.severed, d)
	switch w.rand.IntN(4) {
	case 0:
		w.in(w.upTo(d), w.endAll)
	case 1:
		w.in(w.upTo(d), w.crashFailover)
	}
}

func (w *world) isSevered() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.plan.synchronous && time.Now().Before(w.severed)
}

// replication is the synchronous replication from a server to any of the others.
type replication struct{ from *server }

// Confirms implements fakepg.Standby.
func (r replication) Confirms(pid uint32) bool {
	w := r.from.w
	w.mu.Lock()
	defer w.mu.Unlock()
	follows := func(s *server) bool { return s.life == alive && s.id.InRecovery && s.id.Timeline <= r.from.id.Timeline }
	if !w.repaired && (time.Now().Before(w.severed) || !slices.ContainsFunc(w.servers, follows)) {
		return false
	}
	if w.confirmsByWAL() && !r.from.confirm() && !w.repaired {
		return false
	}
	for _, text := range w.waiting[session{r.from, pid}] {
		w.copied[text] = true
	}
	if t := r.from.transactionOf(pid); t != nil {
		w.noteCopied(t.commit)
	}
	return true
}

// Abandoned implements fakepg.Standby. The row is visible now, and a client that looks for it before it retries takes it for safe.
func (r replication) Abandoned(pid uint32) {
	w := r.from.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, text := range w.waiting[session{r.from, pid}] {
		w.trace("server "+r.from.addr, "a cancel ends the wait of %s for a standby", text)
		if p := w.left[text]; p != nil && !p.excused(letsCommitsWait, incident{on: r.from, since: w.wrote[text][0].sent.Add(-settled)}) {
			p.problem("the wait of %s for a standby was cancelled because its client has left", text)
		}
	}
}

// refuseConnects has the primary falter three times, once it has been left alone for long enough to count as healthy.
func (w *process) refuseConnects() {
	for n := range time.Duration(3) {
		w.in(settled+n*time.Second, w.falter)
	}
	w.last(settled + 3*time.Second)
}

// falter: the monitors lose their connections to the primary, which takes no new ones for a moment. The others live.
func (w *world) falter() {
	p := w.primary()
	if p == nil {
		return
	}
	d := w.upTo(900 * time.Millisecond)
	w.trace("event", "%s loses its monitors and refuses connects for %v", p, d)
	p.link.mu.Lock()
	p.link.refuses = time.Now().Add(d)
	p.link.mu.Unlock()
	if w.rand.IntN(3) > 0 {
		p.pg.KillUser(watcher)
		return
	}
	p.link.breakThose(func(c *serverEnd) bool { return c.near.monitors.Load() })
}

// returnAsStranger starts a process that knows nothing while all standbys are down. One of them comes back as a cluster of its own.
func (w *process) returnAsStranger() {
	list := w.standbys()
	if w.primary() == nil || len(list) == 0 {
		return
	}
	for _, s := range list {
		s.crash(false)
	}
	w.restartWith(false)
	d := 2*settled + w.upTo(time.Second)
	w.in(d, func() {
		w.trace("event", "%s leads to another cluster", list[0].addr)
		w.route(list[0].addr, w.foreign)
	})
	w.last(d + time.Second)
}

// promoteBesideReaders promotes a standby while the primary is all that clients of any target have, and while it lives on or freezes.
func (w *process) promoteBesideReaders() {
	p, list := w.primary(), w.standbys()
	if p == nil || len(list) == 0 {
		return
	}
	for _, s := range list {
		s.crash(false)
	}
	w.in(time.Second, func() { list[0].start(1, false, 0) })
	if w.rand.IntN(3) == 0 {
		w.in(time.Second, func() { p.freeze(true) })
	}
	w.promoteBeside(time.Second + w.upTo(200*time.Millisecond))
	w.last(4 * time.Second)
}

// promoteUnwatched promotes a standby beside the living primary while no server lets the monitors in.
func (w *process) promoteUnwatched() {
	const d = 6 * time.Second
	w.trace("event", "no monitors anywhere")
	for _, s := range w.servers {
		s.pg.Bar(watcher, &fakepg.Error{Severity: "FATAL", Code: "28P01", Message: "password authentication failed"})
		s.pg.KillUser(watcher)
		w.mark(&s.barred, d)
		w.in(d, func() { s.pg.Bar(watcher, nil) })
	}
	w.promoteBeside(w.upTo(time.Second))
	w.last(d)
}

// leadBack: after a promotion that only this member has seen, the new primary's address leads the others to the old one for a while.
func (w *process) leadBack() {
	old, list := w.primary(), w.standbys()
	if old == nil || len(list) == 0 {
		return
	}
	next := list[0]
	for _, p := range w.members {
		if p != w {
			p.blind([]*server{next}, true)
		}
	}
	next.promote(false)
	w.in(time.Second, func() {
		w.trace("event", "%s leads to %s", next.addr, old)
		w.route(next.addr, old)
		next.link.breakThose(func(c *serverEnd) bool { return c.from != w })
		for _, p := range w.members {
			p.blind([]*server{next}, p.frozen.Load())
		}
	})
	w.in(3*time.Second, func() { w.comeHome(next) })
	w.rejoin(old, 4*time.Second+w.upTo(3*time.Second))
	w.last(3 * time.Second)
}

// promoteUnlisted promotes a standby that the list of this member lacks, beside the living primary.
func (w *process) promoteUnlisted() {
	old, list := w.primary(), w.standbys()
	if old == nil || len(list) == 0 {
		return
	}
	var hosts []shard.HostSetting
	for _, s := range w.servers {
		if s != list[0] && w.plan.lists(s) {
			hosts = append(hosts, shard.HostSetting{Addr: s.addr})
		}
	}
	if len(hosts) == 0 || len(hosts) == len(w.plan.full) { // which would count as whole
		return
	}
	w.configure(hosts)
	w.in(w.upTo(time.Second), func() { list[0].promote(false) })
	d := 4*time.Second + w.upTo(2*time.Second)
	w.in(d, func() { w.configure(w.plan.full) })
	w.rejoin(old, d)
	w.last(3 * time.Second)
}
