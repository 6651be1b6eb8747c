package lane

import (
	"slices"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/permits"
	"fencepost/actors/lane/pool"
	"fencepost/internal/cacheline"
	"fencepost/internal/connreserve"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
)

// hostPool is a lane's part on one host: its backends there, and who waits for one of them. Host pools are made when a host
// is first wanted, and dropped when it is not and nothing is left. The lane's pool "unplaced" has no host: a checkout for
// a primary or standby that is not known waits there.
type hostPool struct {
	lane    *Lane
	host    string
	machine *pool.Machine
	seat    *permits.LaneAccount // nil without a host
	whole   *wholePool           // likewise
	sibling *sibling             // nil unless the lane shares

	permits     int                   // that it holds
	waitsWith   permits.PermitRequest // what its seat is known to wait with; zero makes it ask the ledger again
	hungrySince monotime.Time         // from when it has waited for a permit; 0 if it does not
	pace        time.Duration         // how long its slower leases have lately lasted
	// wasCrowdedOut says that its pool had connections with other login settings when it last got no permit.
	wasCrowdedOut bool

	asked    bool                       // backends that come to rest may have to be closed, see rests
	writers  bool                       // its host is elected, or was, and what may write there was not superseded since
	unfit    string                     // why the last backend that was to be granted was not; "" after one was
	refusal  *pgerr.Error               // why the last login failed; nil after a success
	rejected bool                       // … and that is what the server said
	reported backend.Proof              // what a fence showed that the shard was told of last
	warm     int                        // backends wanted even without waiters
	claims   []*connreserve.SlotRequest // wait for a connection that comes to rest (closeidleforreserve.go)
	effects  []pool.Effect
	running  bool

	overtaking   *priorityScheduler // nil unless the pool is congested
	pings        queuedPings
	extraPermits int  // see quickconns.go
	awaitsExtra  bool // the ledger may offer it a permit for an extra connection

	checkWasLate time.Time // when a checkout last stopped waiting for server_check_query
	// connectDoubtedFrom is the ID of the first fence whose answer can confirm the privilege CONNECT. It is 0 if there is no doubt.
	connectDoubtedFrom uint64
	diversions         routedReadState
	outside            []*entry // connections that have left the pool and are still open (abandonedrequestconns.go)
}

func newHostPool(l *Lane, host string) *hostPool {
	return &hostPool{lane: l, host: host, machine: pool.New(l.limits(host))}
}

// adoptControls has a new host pool do as the lane does.
func (hp *hostPool) adoptControls() {
	if hp.lane.paused {
		hp.step(pool.Pause{})
	}
	if hp.lane.draining {
		hp.step(pool.Drain{})
	}
}

// limits of a host pool: only the primary's keeps min_pool_size backends open.
func (l *Lane) limits(host string) pool.Config {
	c := l.spec.Limits
	c.Sessions = l.spec.Session
	switch {
	case host == "":
		c.NoHost, c.MinSize = true, 0
	case host != l.view.Elected, !l.vacated.IsZero():
		c.MinSize = 0
	}
	return c
}

// hostPool finds or makes the pool of a host; unplaced for none.
func (l *Lane) hostPool(host string) *hostPool {
	if host == "" {
		return l.unplaced
	}
	for _, hp := range l.hostPools {
		if hp.host == host {
			return hp
		}
	}
	hp := newHostPool(l, host)
	l.hostPools = append(l.hostPools, hp) // first, so that the lane can end it if a later step panics
	if l.shares {
		hp.sibling = cacheline.NewPadded(sibling{hp: hp, lane: l.self})
	}
	hp.whole = l.deps.Budgets.join(hp)
	hp.seat = l.deps.Budgets.OpenLaneAccount(l.key.On(host), l.spec.permitSettings(), hp)
	eachSibling(l, (*sibling).look)
	hp.adoptControls()
	return hp
}

// all calls f for every host pool, unplaced included.
func (l *Lane) all(f func(*hostPool)) {
	for _, hp := range l.hostPools {
		f(hp)
	}
	f(l.unplaced)
}

// entries calls f for every backend of the pool.
func (hp *hostPool) entries(f func(*entry)) {
	hp.machine.Slots(func(s *pool.Slot) {
		if e, ok := s.Owner.(*entry); ok {
			f(e)
		}
	})
}

func (hp *hostPool) step(ev pool.Event) { hp.run(hp.machine.Step(hp.lane.now(), ev)) }

// run executes effects in order. Executing one may feed the machine again: the new effects queue up behind.
func (hp *hostPool) run(effects []pool.Effect) {
	if hp.running {
		hp.effects = append(hp.effects, effects...)
		return
	}
	hp.running = true
	if len(effects) == 1 && effects[0].Kind == pool.Grant {
		hp.lane.grant(effects[0].Slot, effects[0].Waiter)
	} else if len(effects) > 0 {
		hp.effects = append(hp.effects, effects...)
	}
	for i := 0; i < len(hp.effects); i++ {
		hp.execute(hp.effects[i])
		hp.effects[i] = pool.Effect{}
	}
	hp.effects = hp.effects[:0]
	hp.running = false
	if hp.hungrySince != 0 {
		hp.forgo()
	}
}

func (hp *hostPool) execute(e pool.Effect) {
	l := hp.lane
	switch e.Kind {
	case pool.Grant:
		l.grant(e.Slot, e.Waiter)
	case pool.Refuse:
		if co := e.Waiter.Owner.(*Checkout); e.Why == pool.WhyRefused {
			hp.turnAway(co)
		} else {
			l.refuse(hp, co)
		}
	case pool.Dial:
		hp.dial(e.Slot)
	case pool.Scrub:
		e := e.Slot.Owner.(*entry)
		e.clean.ResetQuery, e.clean.ResetAlways, e.clean.CancelTimeout = l.spec.ResetQuery, l.spec.ResetAlways, cleanLimit
		l.root.Send(e.pid, &e.clean)
	case pool.Close:
		l.root.Send(e.Slot.Owner.(*entry).pid, &backend.Close{Why: e.Why.String(), Goodbye: e.Why != pool.WhyBroken})
	case pool.WantPermits:
		hp.wantPermits(e.N)
	case pool.ReturnPermit:
		hp.returnPermit()
	case pool.ReturnExtra:
		hp.releaseQuickPermit()
	case pool.Bug:
		l.deps.Log.Error().Str("pool", l.name()).Str("host", hp.host).Msg("internal error: the pool was told of an impossible event")
	}
}

// setback delays the next connects, those of the siblings too: one of them may have opened the connection that was of no use here.
func (hp *hostPool) setback() {
	if s := hp.sibling; s != nil {
		s.setbacks = s.of.setbacks.Add(1)
	}
	hp.step(pool.Setback{})
}

// missing reports whether the server says that there is no such database.
func (hp *hostPool) missing() bool { return hp.rejected && hp.refusal.Code == pgerr.InvalidCatalogName }

// busy is how many backends clients have, or are about to get: those that are being fenced are not counted.
func (hp *hostPool) busy() int {
	n := hp.machine.Count(pool.Leased)
	if hp.lane.fencing > 0 {
		hp.entries(func(e *entry) {
			if e.fence != nil {
				n--
			}
		})
	}
	return n
}

// load is how busy a host pool is: waiters count before leases.
func (hp *hostPool) load() int { return hp.machine.Waiting()<<20 + hp.machine.Count(pool.Leased) }

// opened is how many connections are logged in and not being closed.
func (hp *hostPool) opened() int {
	m := hp.machine
	return m.Size() - m.Count(pool.Dialling) - m.Count(pool.Closing)
}

// cut closes all connections, leased ones too: their server has fallen silent.
func (hp *hostPool) cut() {
	hp.forEachConnection(func(e *entry) {
		if e.pid != nil {
			hp.lane.root.Send(e.pid, &backend.Close{Why: hp.host + " has been silent for too long", Silent: true})
		}
	})
}

// proceed lets those go on who were held back after a standstill, and need not be any more.
func (hp *hostPool) proceed() {
	hp.forEachConnection(func(e *entry) {
		if !e.closeStranded() && e.lease.kind != superseded {
			e.b.ResumeHeldTraffic()
		}
	})
}

// setWarm keeps backends open ahead of demand: for a login, one more than those that have not helped it;
// to the standby that is likely to be promoted while the primary is in question, or to all (spares); and one to a host that nothing else looks
// at: a candidate while a write waits, and a primary whose clients are refused.
func (hp *hostPool) setWarm() {
	l, v, n := hp.lane, hp.lane.view, 0
	if l.logins.waitAt(hp) {
		n = 1 + hp.opened()
	}
	if (hp.host != "" && hp.host == v.WarmHost() || l.spares.at(hp)) && l.vacated.IsZero() {
		n = max(n, v.Warm)
	}
	if hp.looksForPrimary() || !hp.diversions.keepWarmUntil.IsZero() {
		n = max(n, 1)
	}
	if n != hp.warm {
		hp.warm = n
		hp.step(pool.Warm{N: n})
	}
}

// looksForPrimary reports whether clients depend on a login to this host to find the primary.
func (hp *hostPool) looksForPrimary() bool {
	l := hp.lane
	return hp == l.write && l.place.Refuses(ReadWrite) || slices.Contains(l.view.Candidates, hp.host) && l.primaryWanted()
}

// allFencing reports whether the pool has backends, and all of them are being fenced.
func (hp *hostPool) allFencing() bool {
	n, all := 0, true
	hp.entries(func(e *entry) {
		n++
		all = all && e.fence != nil
	})
	return n > 0 && all
}

// dropHostPools forgets hosts that are not wanted and have nothing left.
func (l *Lane) dropHostPools() {
	keep := l.hostPools[:0]
	for _, hp := range l.hostPools {
		isWanted := hp == l.write || hp.host == l.view.Reader || slices.Contains(l.view.Standbys, hp.host)
		isInUse := hp.warm > 0 || hp.connectionCount() > 0 || hp.machine.Waiting() > 0
		if isWanted || isInUse {
			keep = append(keep, hp)
		} else {
			hp.drop()
		}
	}
	clear(l.hostPools[len(keep):])
	l.hostPools = keep
}

// drop ends a host pool that has nothing left.
func (hp *hostPool) drop() {
	l := hp.lane
	hp.leaveCongestion()
	if l.shares {
		hp.sibling.leave()
	}
	hp.seat.Close()
	l.deps.Budgets.leave(hp)
}
