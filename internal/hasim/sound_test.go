package hasim

import (
	"slices"
	"strings"
	"time"

	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
)

// What must not become of a cluster in which nothing is wrong, or not for long.

// settled is how long nothing may have happened to a primary before it counts as sound.
const settled = 3 * time.Second

// sound reports whether a server has been the cluster's primary for a while, with nothing in the way of anybody: what its sessions
// are ended by is no fault of its.
func (s *server) sound() bool {
	w, now := s.w, time.Now()
	s.link.mu.Lock()
	open := now.Sub(s.link.touched) > settled
	s.link.mu.Unlock()
	open = open && s.link.clean()
	w.mu.Lock()
	defer w.mu.Unlock()
	last := s.truth[len(s.truth)-1]
	rival := slices.ContainsFunc(w.servers, func(o *server) bool { return o != s && !o.id.InRecovery })
	return open && !rival && s.life == alive && !s.id.InRecovery && !s.id.ReadOnly && s.id.Trouble == nil && s.id.Garbage == "" && w.routes[s.addr] == s &&
		now.Sub(last.at) > settled && now.Sub(w.moved) > settled && now.Sub(w.disturbed) > settled
}

// given looks at a view that is new: nobody gives up a sound primary.
func (o *oracle) given(v *shard.View) {
	host := o.last.Elected
	s := o.w.at(host)
	if s == nil || v.Elected == host && (v.State != health.Failover || o.last.State == health.Failover) || o.forgets || o.w.pausing.Load() {
		return
	}
	if o.w.manager.misleads() && strings.Contains(v.Why+v.StateWhy+v.Explanation.Tell(time.Now()), "source "+managerURL) {
		return // see manager.bounded
	}
	if v.Outranked && slices.ContainsFunc(o.w.members, func(q *process) bool { return q != o.w && time.Since(o.w.together(q)) < time.Second }) {
		return // the seat of a member that is heard again may be out of date
	}
	o.w.mu.Lock()
	whole := !o.w.complete.IsZero() && time.Since(o.w.complete) > settled
	o.w.mu.Unlock()
	if whole && time.Since(o.cut) > settled && !o.w.stands(time.Now()) && s.sound() {
		o.w.problem("%s is sound and was given up: %s, elected %q: %s", s, v.State, v.Elected, v.Why+"; "+v.StateWhy)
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
				w.at(a.Elected) == w.at(b.Elected) || !w.writable(a.Elected) || !w.writable(b.Elected) || !p.finds() || !q.finds() {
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
	switch h.target {
	case lane.ReadWrite:
		return v.Elected != "" && (v.Elected != h.host || h.timeline != 0 && h.timeline < v.Floor)
	case lane.Standby:
		return slices.Contains(v.Promoted, h.host)
	}
	return false
}

// hangs looks at a read that has ended: a silent standby is left after unhealthy_after.
func (c *client) hangs(began time.Time) {
	p, took := c.at(), time.Since(began)
	limit := c.w.plan.base.Election.UnhealthyAfter + c.w.plan.wait + settled
	if took > limit && !p.stands(time.Now()) && p.thawed.Before(began) && (c.target == "standby" || c.target == "prefer-standby") {
		c.w.problem("%s: a read took %v", c.name, took)
	}
}
