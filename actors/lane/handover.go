package lane

import (
	"slices"
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/supervision"
)

// parcel is a connection on its way to a sibling, with its permit. The shard goes on counting it. It lies in an
// inbox and not in a message, so a lane that ends finds it.
type parcel struct {
	*backend.Parcel
	entry   entry
	slot    pool.Slot
	view    *shard.View // the last that the sender acted on
	spec    *PoolSpec
	writers bool // the sender's hostPool.writers
}

// orders are the broadcasts that a loop has received. Loops act on one at different moments, so a parcel may miss it on both sides.
type orders struct {
	replaced    map[string]time.Time     // the last RECONNECT or PAUSE, by database; "" is all
	reconnected map[string]monotime.Time // the last RECONNECT alone, for lanes that are made or restarted later
	resolved    map[string]*Resolved     // by name
	recount     time.Time                // when a restarted shard last asked for the connections
}

// giveIdle hands one idle connection over; false if none can go.
func (s *sibling) giveIdle(to *sibling) bool {
	var idle *entry
	s.hp.entries(func(e *entry) {
		isFree := e.State() == pool.Idle && !e.slot.IsQuickConn()
		isLatest := idle == nil || e.slot.Since() > idle.slot.Since()
		if isFree && isLatest && e.b.Resting() {
			idle = e
		}
	})
	return idle != nil && s.give(idle, to)
}

// yields hands over a connection that the machine has granted to co, if that is another loop's turn; co keeps its own. A connection
// serves one client between two moves.
func (s *sibling) yields(e *entry, co *Checkout) bool {
	if e.arrived || s.hp.machine.IdleRegularConnCount() > 0 {
		e.arrived = false
		return false
	}
	to := s.outwaited(co)
	if to == nil || !s.give(e, to) {
		return false
	}
	s.hp.step(pool.Rejoin{Waiter: &co.Waiter})
	return true
}

// give sends a connection that no client holds to a sibling; false if it stays.
func (s *sibling) give(e *entry, to *sibling) bool {
	hp, l := s.hp, s.hp.lane
	now := l.loop.Now()
	if e.slot.Retiring() || l.unsettled[e.doubtKey(false)] > 0 || slices.Contains(l.view.Silent, hp.host) {
		return false // its end, or a message about it, is on the way
	}
	s.publish()
	packed := e.b.Pack()
	if packed == nil {
		return false
	}
	p := &parcel{Parcel: packed, slot: *e.slot, view: l.view, spec: l.spec, writers: hp.writers,
		entry: entry{shard: e.shard, b: packed.Backend, state: e.state, proof: e.known(), counted: e.counted, served: e.served, arrived: true,
			wantedKeepalives: e.wantedKeepalives}}
	s.own(p, -1)
	effects := hp.machine.Step(monotime.FromTime(now), pool.Left{Slot: e.slot})
	e.slot.Owner = nil
	l.ctx.Poison(e.pid) // Stop would overtake a late Cancel, whose sender waits for the answer
	if to.put(p) {
		s.nudge(to)
	} else {
		s.discard(p)
	}
	hp.run(effects)
	return true
}

// own books a parcel's connection to the host pool if n is 1, and away from it if n is -1.
func (s *sibling) own(p *parcel, n int) {
	if p.slot.IsQuickConn() {
		s.hp.extraPermits += n
	} else {
		s.hp.permits += n
	}
	s.counted.size += n
	s.counted.open += n
	s.look()
}

// put runs on the sender's loop; false if the host pool has ended.
func (s *sibling) put(p *parcel) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended {
		s.inbox = append(s.inbox, p)
		s.incoming.Add(1)
	}
	return !s.ended
}

func (s *sibling) next() (p *parcel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.inbox) > 0 {
		p = s.inbox[0]
		s.inbox = slices.Delete(s.inbox, 0, 1)
	}
	return p
}

// underWay counts the parcels of all siblings. s may be nil.
func (s *sibling) underWay() (n int) {
	if s != nil {
		for _, o := range *s.of.all.Load() {
			n += int(o.incoming.Load())
		}
	}
	return n
}

// receive answers a nudge.
func (s *sibling) receive() {
	s.nudged.Store(false)
	clock := s.hp.lane.loop.Clock()
	dials := s.throttled.Swap(false)
	for p := s.next(); p != nil; p = s.next() {
		if !s.accepts(p) || !s.unpack(p, clock) {
			if p.entry.state == fresh && !p.spec.opensLike(s.hp.lane.spec) {
				s.of.setbacks.Add(1) // a lane that has missed a reload must not keep its sibling dialling
				s.setbacks++
			}
			s.discard(p)
			dials = true
		}
		s.publish()
		s.incoming.Add(-1)
	}
	if dials {
		s.hp.step(pool.Tick{})
	}
	if s.hp.asked {
		s.hp.shed()
	}
}

// accepts reports whether the sender has acted on all that this lane has: view, settings and orders. A write grant weighs the proof
// in any case.
func (s *sibling) accepts(p *parcel) bool {
	l := s.hp.lane
	for _, at := range [...]time.Time{l.replaced, l.orders.replaced[""], l.orders.replaced[l.key.Database]} {
		if !p.Dialled().After(at) {
			return false
		}
	}
	for _, m := range l.orders.resolved {
		if l.view.Static && m.drops(p.Backend.Host(), p.Remote()) {
			return false
		}
	}
	return !l.paused && p.spec.opensLike(l.spec) && p.view.ActsLike(l.view)
}

// unpack gives a parcel's connection an actor and a slot.
func (s *sibling) unpack(p *parcel, clock *eventloop.Clock) bool {
	hp, l, e := s.hp, s.hp.lane, new(p.entry)
	e.hp, e.slot, e.lease.msg.Backend = hp, new(p.slot), e.b
	e.slot.Owner = e
	home := backend.Home{System: l.ctx.ActorSystem(), Loop: l.loop, Clock: clock, Lane: l.self, Owner: e, Target: e.target()}
	l.arrivals++ // the connection's last actor here may still be ending
	pid, err := l.spawner.SpawnNamed(l.ctx, "b"+strconv.FormatUint(e.b.ID(), 10)+"-"+strconv.FormatUint(l.arrivals, 10), func(mb *eventloop.Mailbox) actor.Actor {
		home.Mailbox = mb
		return supervision.WithPanicHandling(e.b)
	})
	if err == nil {
		e.pid, err = pid, p.Open(home)
	}
	if err != nil {
		e.log(l.deps.Log.Warn()).Err(err).Msg("cannot take a server connection over from another event loop")
		e.stopActor()
		return false
	}
	s.own(p, 1)
	hp.writers = hp.writers || p.writers
	effects := hp.machine.Step(clock.Now(), pool.Arrived{Slot: e.slot})
	if !e.counted.After(l.orders.recount) {
		e.counted = time.Now()
		l.reportTo(e.shard, &shard.Connected{Host: hp.host, Backend: e.b.ID(), At: e.b.OpenedAt()})
	}
	hp.run(effects)
	return true
}

// discard closes a parcel's connection, tells the shard, and returns its permits.
func (s *sibling) discard(p *parcel) {
	l, e := s.hp.lane, &p.entry
	p.Close(l.loop)
	s.own(p, 1)
	if p.slot.IsQuickConn() {
		s.hp.releaseQuickPermit()
	} else {
		s.hp.returnPermit()
	}
	l.reportTo(e.shard, &shard.HostLost{Host: s.hp.host, Backend: e.b.ID(), Expected: true, Opened: e.b.OpenedAt(), At: time.Now()})
	if e.hp = s.hp; l.spec.LogCloses {
		e.log(l.deps.Log.Info()).Str("reason", "it became obsolete while moving to another event loop").Bool("expected", true).Dur("age", time.Since(e.b.OpenedAt())).Msg("server connection closed")
	}
}
