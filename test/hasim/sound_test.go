package hasim

import (
	"cmp"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
)

// What must not become of a cluster in which nothing is wrong, or not for long.

// settled is how long nothing may have happened to a primary before it counts as sound.
const settled = 3 * time.Second

// well reports whether a server has been a writable primary since some time, with nothing in the way of its connections. With world.mu held.
func (s *server) well(since time.Time) bool {
	return s != s.w.foreign && !s.id.InRecovery && !s.id.ReadOnly && s.answers(since) && s.reached(since)
}

// answers reports whether it has been what it is since some time, and says so. With world.mu held.
func (s *server) answers(since time.Time) bool {
	return s.life == alive && s.id.Trouble == nil && s.id.Garbage == "" && s.truth[len(s.truth)-1].at.Before(since)
}

// reached reports whether nothing has stalled the way to it since some time.
func (s *server) reached(since time.Time) bool {
	s.link.mu.Lock()
	untouched := s.link.touched.Before(since)
	s.link.mu.Unlock()
	return untouched && s.link.clean()
}

// sound reports whether a server has been the cluster's only primary for a while, with nothing in the way of anybody.
func (s *server) sound() bool {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	i := incident{on: s, since: time.Now().Add(-settled)}
	return s.well(i.since) && !i.refused() && !i.readdressed() && !slices.ContainsFunc(s.w.servers, func(o *server) bool { return o != s && !o.id.InRecovery })
}

// wrongs reports whether it is the fault of a process that it does not keep a promise to a server.
func (w *process) wrongs(broken promise, i incident) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	i.since = i.began.Add(-settled)
	return i.on.well(i.since) && !w.isCopyOfLateFile(i.on) && !w.excused(broken, i)
}

// given looks at a view that is new: nobody gives up a sound primary.
func (o *oracle) given(v *shard.View) {
	host := o.last.Elected
	s := o.w.at(host)
	if s == nil || v.Elected == host && (v.State != health.Failover || o.last.State == health.Failover) {
		return
	}
	// The address may have moved to a server that was never elected, while open connections kept the primary at work.
	_, id := s.state()
	mistaken := s.addr != host && o.last.ElectedStart.UnixMicro() != id.Started
	if o.w.wrongs(keepsItsPrimary, incident{on: s, began: time.Now(), mistaken: mistaken}) {
		o.w.problem("%s is sound and was given up: %s, elected %q: %s", s, v.State, v.Elected, v.Why+"; "+v.StateWhy)
	}
}

// serve notes a write that was acknowledged on the primary, as a process has it.
func (w *process) serve(c *client, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if wrote := w.standingCommits(text); c.target == "" && len(wrote) > 0 {
		w.served, w.first = wrote[0], cmp.Or(w.first, time.Now())
	}
}

// suffered looks at an error: work on a living connection to a healthy primary is not cut, and the primary that has taken writes takes more.
func (c *client) suffered(began time.Time, e *pgproto3.ErrorResponse) {
	p, on := c.at(), c.connections()
	c.w.mu.Lock()
	served := p.served
	c.w.mu.Unlock()
	switch e.Code {
	case "57P01", "08006", "08007", "40001":
		if len(on) > 0 && !on[0].failed.Load() && !on[len(on)-1].failed.Load() && p.wrongs(sparesWork, incident{on: on[0].to, began: began, target: c.target}) {
			p.problem("%s: its work on %s, which is healthy, was cut: %s %s; %s", c.name, on[0].to, e.Code, e.Message, e.Detail)
		}
	case "57P03":
		if c.target == "" && served.on != nil && served.sent.Before(began) && p.wrongs(goesOnServing, incident{on: served.on, began: served.sent}) {
			p.problem("%s: %s is healthy and was served, and now: %s; %s", c.name, served.on, e.Message, e.Detail)
		}
	}
}

// connections are those that have carried what the client does to a server: more than one if it was replayed.
func (c *client) connections() []*clientEnd {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	return c.w.carried[c.doing]
}

// waits looks at a client between two steps: it does not wait for a primary that is deposed. A step.
func (c *client) waits() {
	var asked time.Time
	c.locked(func() { asked = c.asked })
	if asked.IsZero() || time.Since(asked) < slack {
		return
	}
	p, all := c.at(), c.connections()
	if len(all) == 0 || all[len(all)-1].closed.Load() || p.stands(time.Now()) {
		return
	}
	on, why := all[len(all)-1], ""
	i := incident{began: asked, standby: p.oracle.lastAnsweredAsStandby(on.remote.String())}
	c.w.mu.Lock()
	if s := on.to; !s.id.InRecovery && !s.truthAt(asked).id.InRecovery && !p.excused(leavesTheDeposed, i) {
		why = p.deposed(written{on: s, timeline: s.id.Timeline}, slack)
	}
	c.w.mu.Unlock()
	if why != "" {
		p.problem("%s (target %q) waits for %s since %v, and %s", c.name, c.target, on.to, asked.Sub(epoch), why)
		c.locked(func() { c.asked = time.Time{} })
	}
}

// writable reports whether an address leads to a server that is out of recovery.
func (w *world) writable(addr string) bool {
	s := w.at(addr)
	return s != nil && s.outOfRecovery()
}

// agree: members that hear each other have the same primary, or one of them none. Two promoted at once are settled in a second.
func (w *world) agree() {
	now, split := time.Now(), ""
	for _, p := range w.members {
		for _, q := range w.members[:p.place] {
			a, b := p.shard.View(), q.shard.View()
			if p.stands(now) || q.stands(now) || !p.hears(q) || now.Sub(p.together(q)) < 2*time.Second || a.Elected == "" || b.Elected == "" ||
				w.at(a.Elected) == w.at(b.Elected) || !w.writable(a.Elected) || !w.writable(b.Elected) ||
				p.exempt(agrees, incident{since: now}) || q.exempt(agrees, incident{since: now}) {
				continue
			}
			if x, y := p.oracle.lastAnswer(a.Elected), q.oracle.lastAnswer(b.Elected); !x.Started.IsZero() && x.Started.Equal(y.Started) {
				continue // open connections to both addresses end at one server
			}
			split = p.name + "has " + a.Elected + ", " + q.name + "has " + b.Elected
		}
	}
	switch {
	case split == "":
		w.parted = time.Time{}
	case w.parted.IsZero():
		w.parted = now
	case now.Sub(w.parted) > 2*time.Second:
		w.problem("two primaries since %v: %s", w.parted.Sub(epoch), split)
		w.parted = now.Add(time.Hour)
	}
}

// misplaced reports whether a lease is on a server that is not what its client asked for.
func misplaced(v *shard.View, h *held) bool {
	switch {
	case h.ignored:
		return false
	case h.target == lane.ReadWrite:
		return v.Elected != "" && (v.Elected != h.host || h.timeline != 0 && h.timeline < v.Floor)
	case h.target == lane.Standby:
		return slices.Contains(v.Promoted, h.host)
	}
	return v.Elected != "" && v.Elected != h.host && slices.Contains(v.Promoted, h.host)
}

// readLimit is how long a read may take whose standby is silent.
func (p *plan) readLimit() time.Duration { return p.base.Election.UnhealthyAfter + p.wait + settled }

// hangs looks at a read that has ended: a silent standby is left after unhealthy_after.
func (c *client) hangs(began time.Time) {
	p, took := c.at(), time.Since(began)
	if took > c.w.plan.readLimit() && !p.stands(time.Now()) && p.thawed.Before(began) && (c.target == "standby" || c.target == "prefer-standby") {
		c.w.problem("%s: a read took %v", c.name, took)
	}
}
