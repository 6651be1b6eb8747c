package hasim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
)

// How long service may take to come back once the cluster is whole: what is being waited for when it gets whole has limits
// of its own (a monitor's 10 s for an answer and for a login, server_connect_timeout, 5 s between two looks at a name,
// unhealthy_after).
const recovery = 30 * time.Second

// play lets the history happen.
func (w *world) play() {
	var clients sync.WaitGroup
	all := w.plan.clients
	if w.listeners {
		all += listeners
	}
	for id := range all {
		c := w.newClient(id)
		w.clients = append(w.clients, c)
		clients.Go(c.run)
	}
	stop := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() { w.inspect(stop) })
	r := rand.New(rand.NewPCG(w.seed, 12))
	if r.IntN(4) > 0 {
		pass(1500 * time.Millisecond)
	}
	for range w.plan.scenarios {
		pass(1 + time.Duration(r.Int64N(int64(3*time.Second))))
		s := w.draw(r)
		w.step(func() {
			p := w.members[r.IntN(len(w.members))]
			p.trace("event", "scenario: %s", s.name)
			s.do(p)
		})
	}
	pass(1 + time.Duration(r.Int64N(int64(6*time.Second))))
	pass(max(0, time.Until(w.until)))
	var primary *server
	w.step(func() { primary = w.whole() })
	w.revive(primary)
	w.over.Store(true)
	for _, c := range w.clients {
		c.end()
	}
	clients.Wait()
	close(stop)
	watch.Wait()
	pass(contact)
	w.await(3*time.Second, w.rests)
	for _, c := range w.clients {
		c.verify()
	}
	w.verifyCommits(primary)
}

// rests reports whether what was sent and stalled is worked off, and what is closed has ended. A step.
func (w *world) rests() bool {
	return !slices.ContainsFunc(w.servers, func(s *server) bool { return s.link.busy() }) &&
		!slices.ContainsFunc(w.members, func(p *process) bool { return !p.oracle.rests() })
}

// inspect looks at what must not last, again and again.
func (w *world) inspect(stop chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(97*time.Millisecond + 3):
			w.step(func() {
				for _, p := range w.members {
					p.oracle.inspect()
				}
				for _, c := range w.clients {
					c.waits()
				}
				w.agree()
				if w.hasWAL() {
					w.churn()
				}
				w.manager.speak()
			})
		}
	}
}

// whole ends all faults: one primary, the rest its standbys, everything reachable. A step.
func (w *world) whole() *server {
	w.generation++
	w.mu.Lock()
	w.repaired = true
	w.mu.Unlock()
	for _, p := range w.members {
		if p.dead.Load() {
			p = w.begin(p.place)
		}
		p.lossy.Store(false)
		p.poison.Store(nil)
		p.land(0)
		p.configure(w.plan.full)
	}
	for _, s := range w.servers {
		s.link.set(func(l *link) {
			l.frozen, l.in, l.out, l.slowIn, l.slowOut = false, false, false, 0, 0
			maps.DeleteFunc(l.cut, func(p *process, _ bool) bool { return !p.frozen.Load() })
		})
	}
	for _, s := range w.servers {
		w.comeHome(s)
		s.change(s.sensible)
		s.pg.Bar(watcher, nil)
	}
	w.wholeZone()
	p := w.choose()
	if w.lost != nil && w.lost.outOfRecovery() && w.lost.timeline() == p.timeline() {
		// Two writers on one timeline are still a fault, in which a member keeps the one that it has.
		w.lost.crash(true)
	}
	for _, s := range w.servers {
		l, _ := s.state()
		if l == alive {
			s.pg.Refuse(nil)
		}
		if s != p && s != w.lost && (l != alive || s.outOfRecovery()) {
			s.start(w.upTo(time.Second), true, p.timeline())
		}
	}
	w.follow(p)
	if w.hasWAL() {
		w.in(3*time.Second, func() { w.rebuildStrays(p) })
	}
	w.trace("event", "whole: %s", p)
	return p
}

// choose is who stays the primary: as a rule who is on the highest timeline, as somebody who rebuilds a cluster would.
func (w *world) choose() *server {
	var out []*server
	for _, s := range w.servers {
		if s.outOfRecovery() && s != w.lost && (w.lost == nil || s.timeline() > w.lost.timeline()) { // the lost one lives on, and would outrank it
			out = append(out, s)
		}
	}
	p := w.primary()
	if len(out) > 0 && w.rand.IntN(4) == 0 {
		p = out[w.rand.IntN(len(out))]
	}
	if p != nil {
		p.readOnly(false)
		return p
	}
	for _, s := range w.servers { // one that was the primary and is starting, or dead
		isOutranked := w.lost != nil && s.timeline() < w.lost.timeline()
		mayReturn := s != w.lost && !isOutranked
		if _, id := s.state(); mayReturn && !id.InRecovery && (p == nil || s.timeline() > p.timeline()) {
			p = s
		}
	}
	if p == nil {
		list := w.standbys()
		if len(list) == 0 {
			list = w.servers
		}
		p = list[0]
	}
	if l, _ := p.state(); l != alive {
		p.start(1, false, 0)
		p.change(func() { p.id.ReadOnly = false })
	}
	p.change(func() {
		if p.id.InRecovery {
			p.id.InRecovery = false
			p.id.Timeline++
		}
	})
	return p
}

// revive waits until service is back. The operator does what the clients' errors advise, where only a person can know what is right.
func (w *world) revive(p *server) {
	forgot, accepted := false, false
	for {
		since := time.Now()
		var forgetAt, acceptAt *process
		served := false
		w.await(recovery, func() bool {
			served = w.serves(p, since)
			if !forgot {
				forgetAt = w.forgettable(p, since, false)
			}
			if !accepted {
				acceptAt = w.acceptable(p, since)
			}
			return served || forgetAt != nil || acceptAt != nil
		})
		if forgetAt == nil && acceptAt == nil && !forgot { // A member may have had only clients with a target.
			forgetAt = w.forgettable(p, since, true)
		}
		switch {
		case served:
			w.forgotten = forgot
			w.recovered(since)
			return
		case forgetAt != nil:
			forgot = true
			w.step(forgetAt.forget)
		case acceptAt != nil:
			accepted = true
			w.step(func() { acceptAt.accept(p) })
		default:
			w.problem("%s is not served within %v (FORGET given: %t, ACCEPT: %t), and the errors advise nothing else: %s", p, recovery, forgot, accepted, w.why(since))
			return
		}
	}
}

func (w *world) recovered(since time.Time) {
	w.took = time.Since(since)
	w.trace("event", "service is back")
}

// await waits until a condition holds; it is looked at as a step.
func (w *world) await(limit time.Duration, met func() bool) (ok bool) {
	for end := time.Now().Add(limit); !ok && time.Now().Before(end); {
		pass(101*time.Millisecond + 7)
		w.step(func() { ok = met() })
	}
	return ok
}

// serves reports whether everybody is served as if nothing had happened.
func (w *world) serves(p *server, since time.Time) bool {
	standbys := 0
	for _, s := range w.servers { // an address may be another server's for good, and its monitor may not have come to know
		if s != p && w.at(s.addr) == s && w.plan.lists(s) {
			standbys++
		}
	}
	for _, q := range w.members {
		v := q.shard.View()
		if _, doubted := q.shard.InDoubt(); doubted || w.at(v.Elected) != p || v.State != health.Healthy || len(v.Standbys) < standbys {
			return false
		}
	}
	return !slices.ContainsFunc(w.clients, func(c *client) bool { return !c.servedSince(since) })
}

// why says what is missing.
func (w *world) why(since time.Time) (text string) {
	for _, p := range w.members {
		v, late := p.shard.View(), []string{}
		for _, c := range w.clients {
			if !c.servedSince(since) && c.at() == p {
				late = append(late, c.name+" ("+c.lastHint()+")")
			}
		}
		text += fmt.Sprintf("%selected %q, floor %d, %s, standbys %v, %s; not served: %s", p.name, v.Elected, v.Floor, v.State, v.Standbys, v.Explanation.Tell(time.Now()), strings.Join(late, ", "))
		if doubt, doubted := p.shard.InDoubt(); doubted {
			text += ", in doubt since " + doubt.Sub(epoch).String()
		}
		for _, h := range p.describe().Hosts {
			text += fmt.Sprintf("\n\t\t%s: monitor %s %s %s, reads %q, last %v", h.Host, h.Monitor, h.MonitorCode, h.MonitorErr, h.ReadsWhy, h.Last)
		}
	}
	return text
}

// describe asks the shard's actor what it knows.
func (w *process) describe() shard.Row {
	reply := make(chan shard.Row, 1)
	w.system.Root.Send(w.shardPID, &shard.DescribeShard{Reply: reply})
	return <-reply
}

// behind reports whether the shard has been on a later timeline than the primary that there is now, or believes in another
// cluster: then nobody but a person can say what is right.
func (w *process) behind(p *server) bool { return floorExcludes(w.shard.View(), p.timeline()) }

func floorExcludes(v *shard.View, timeline uint32) bool {
	return v.Floor > timeline || v.SystemID != 0 && v.SystemID != ourCluster
}

// forgettable is a member where the floor is in the way and clients are told what to do about it; nil if there is none.
// Clients with a target count only with anyTarget.
func (w *world) forgettable(p *server, since time.Time, anyTarget bool) *process {
	for _, c := range w.clients {
		c.mu.Lock()
		isHeard := anyTarget || c.target == ""
		told, q := isHeard && c.hinted.After(since) && strings.Contains(c.hint, "FORGET main"), c.p
		c.mu.Unlock()
		if told && !q.dead.Load() && q.shard.View().Elected == "" && q.behind(p) {
			return q
		}
	}
	return nil
}
