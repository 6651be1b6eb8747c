package lane

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/sideconn"
)

// What an operator does to a lane: PAUSE and its kin, a reload, the end.

func (l *Lane) control(v Verb) {
	var ev pool.Event
	switch v {
	case Pause:
		l.paused, ev = true, pool.Pause{}
	case Resume:
		l.paused, ev = false, pool.Resume{}
		l.resumed = l.now()
	case Reconnect:
		l.replaced, ev = time.Now(), pool.Reconnect{}
		l.reconnectedAt = monotime.Now()
	case Drain:
		l.draining, ev = true, pool.Drain{}
	case Kill:
		l.all(func(hp *hostPool) {
			if l.key.Listens { // it is not paused
				hp.step(pool.Reconnect{})
			}
			hp.forEachConnection(func(e *entry) {
				if e.State() == pool.Cleaning {
					l.root.Send(e.pid, backend.Hurry{})
				}
			})
		})
		return
	}
	l.all(func(hp *hostPool) {
		hp.step(ev)
		if v == Reconnect { // what kept us from logging in may have been mended: find out now
			hp.clearLoginFailures()
			hp.closeFast()
		}
	})
}

// reload replaces the limits; backends opened for another shard or database name are replaced.
func (l *Lane) reload(spec *PoolSpec) {
	old := l.spec
	spec = spec.forLane(l.key)
	l.spec = spec
	l.unplaced.step(pool.Configure{Config: l.limits("")})
	for _, hp := range l.hostPools {
		hp.seat.Configure(spec.permitSettings())
		hp.step(pool.Configure{Config: l.limits(hp.host)})
		hp.clearLoginFailures() // the credentials may be others
	}
	l.yieldPermit()
	if old.opensLike(spec) {
		return
	}
	if old.DBName != spec.DBName {
		l.reconnectedAt = monotime.Now()
	}
	var waiters []*Checkout
	for _, hp := range l.hostPools {
		waiters = append(waiters, hp.unfence(func(*entry) bool { return true })...)
		hp.step(pool.Reconnect{})
		switch {
		case old.Shard == spec.Shard:
		case old.Shard.SharedRecord().IsSameCluster(spec.Shard.SharedRecord()):
			hp.forEachConnection(func(e *entry) { e.changeShard(old.Shard) })
		default:
			hp.leaveShard(old.Shard, "the database is on another shard now")
		}
		hp.closeFast()
	}
	l.params.forget()
	if old.Shard != spec.Shard {
		l.sync(true)
	}
	slices.SortFunc(waiters, func(a, b *Checkout) int { return cmp.Compare(a.Turn, b.Turn) })
	for _, co := range waiters {
		l.requeue(co)
	}
}

// changeShard moves a connection to the lane's new shard, which has the same cluster. That shard's views end its lease if they must.
func (e *entry) changeShard(old *shard.Shard) {
	l := e.hp.lane
	if e.shard != old || !e.state.open() {
		return
	}
	hasDoubtUnderWay := l.unsettled[e.doubtKey(true)]+l.unsettled[e.doubtKey(false)] > 0
	// After a standstill, requests wait for a check of all hosts. The new shard knows of no standstill, and would let them pass.
	if hasDoubtUnderWay || old.Current().StoodStill {
		e.supersede("the database is on another shard now")
	}
	if hasDoubtUnderWay {
		return // Only the old shard can end a doubt that was raised there.
	}
	e.shard = l.spec.Shard
	if e.b.IsReportedBusyToShard() {
		old.EndKeepAwake()
		e.reportUseToShard(true)
	}
	e.counted = l.loop.Now()
	l.reportTo(old, &shard.HostLost{Host: e.hp.host, Backend: e.b.ID(), Expected: true, Opened: e.b.OpenedAt(), At: e.counted})
	l.report(&shard.Connected{Host: e.hp.host, Backend: e.b.ID(), At: e.b.OpenedAt(), From: old})
}

// leaveShard ends the writes on a shard of whose elections the lane will hear no more. Its connections are being replaced already.
func (hp *hostPool) leaveShard(s *shard.Shard, why string) {
	if s.View().Static {
		return
	}
	hp.writers = false
	hp.closeDetachedWriters()
	hp.entries(func(e *entry) {
		if e.writing() {
			e.supersede(why)
		}
		e.closeStranded()
	})
}

// closeFast ends the sessions whose backends are to be replaced, each at its transaction boundary.
func (hp *hostPool) closeFast() {
	hp.entries(func(e *entry) {
		if l := hp.lane; l.spec.FastClose && e.lease.to != nil && e.slot.Retiring() {
			l.root.Send(e.lease.to, &Superseded{Backend: e.b, AtBoundary: true, Obsolete: true})
		}
	})
}

// resolved replaces the connections to addresses that their name has lost.
func (hp *hostPool) resolved(m *Resolved) {
	var stale []*pool.Slot
	hp.entries(func(e *entry) {
		switch {
		case e.State() == pool.Dialling:
			e.resolvedMeanwhile = append(e.resolvedMeanwhile, m)
		case e.state.open() && e.hasLostAddress(m):
			stale = append(stale, e.slot)
		}
	})
	for _, s := range stale {
		hp.step(pool.Retire{Slot: s})
	}
	hp.closeFast()
}

// hasLostAddress reports whether an open connection leads to an address that is gone from DNS.
func (e *entry) hasLostAddress(m *Resolved) bool {
	remote, _ := e.b.Addrs()
	return e.hp.lane.view.Static && m.drops(e.b.Host(), remote)
}

// drops reports whether the name of host has lost the address remote.
func (m *Resolved) drops(host string, remote netip.AddrPort) bool {
	name, _, _ := sideconn.SplitHostPort(host)
	return name == m.Name && remote.IsValid() && !slices.Contains(m.Addrs, remote.Addr().Unmap())
}

// retireIfUnused asks the parent to end a lane that no client has used for long. The lane of a database that does not exist goes
// with its last client: clients can make up any number of names.
func (l *Lane) retireIfUnused() {
	now := l.loop.Now()
	switch {
	case l.clients > 0:
	case l.key.hasLoginSettings():
		l.retireIfLoginSettingsAreUnused()
	case l.key.Replication != nil && l.size() > 0:
		l.control(Drain)
	case l.key.Replication != nil, l.spec.Auto && l.size() == 0 && slices.ContainsFunc(l.hostPools, (*hostPool).missing):
		l.root.Send(l.parent, unused{l.key})
	case l.emptied.IsZero():
		l.emptied = now
	case l.spec.Keep > 0 && l.size() == 0 && now.Sub(l.emptied) >= l.spec.Keep:
		l.deps.Log.Info().Str("pool", l.name()).Msg("cleaning up idle pool")
		l.root.Send(l.parent, unused{l.key})
	}
}

// stop refuses all waiters and gives the permits back; the backends are children and close with the lane. It may have
// failed in the middle of anything: only what record has noted for this moment is to be relied on.
func (l *Lane) stop() {
	l.stopped = true
	l.endLifetime()
	l.loop.StopTimer(&l.pingTimer)
	l.loop.StopTimer(&l.readsTimer)
	l.loop.StopTimer(&l.yieldTimer)
	l.loop.StopTimer(&l.timer)
	if l.unplaced == nil { // it failed before it had started
		return
	}
	l.all(func(hp *hostPool) {
		hp.machine.Shut()
		hp.forEachConnection(func(e *entry) {
			if e.state.open() && !l.unsettled.lossRaised(e) { // nothing more is heard of it
				l.reportTo(e.shard, &shard.HostLost{Host: hp.host, Backend: e.b.ID(), Expected: true, Opened: e.b.OpenedAt(), At: l.loop.Now()})
			}
		})
	})
	for _, co := range l.waiters.asked {
		l.root.Send(co.From, &Refused{Req: co.Req, Err: pgerr.Shutdown()})
	}
	l.waiters.asked = nil
	l.logins.refuseAll(pgerr.Shutdown())
	for _, hp := range l.hostPools {
		for hp.permits > 0 {
			hp.returnPermit()
		}
		for hp.extraPermits > 0 {
			hp.releaseQuickPermit()
		}
		for len(hp.outside) > 0 {
			hp.forgetDetached(hp.outside[0])
		}
		hp.drop()
	}
	l.deps.Budgets.leaveParams(l.key)
}

// ReceiveWhileDown implements supervision.DowntimeResponder. Clients are refused, because nothing would end their wait.
func (l *Lane) ReceiveWhileDown(ctx actor.Context) (keep bool) {
	switch m := ctx.Message().(type) {
	case *Checkout, *Attach, *Detach, *CancelLease, *Spoiled, *Checkin, *Abandon, *backend.Lost, *backend.Hinted:
		l.receiveStopping(m)
		return false
	}
	return true
}

// receiveStopping answers what comes while the lane's children end.
func (l *Lane) receiveStopping(m any) {
	root := l.ctx.ActorSystem().Root
	switch m := m.(type) {
	case *Checkout:
		root.Send(m.From, &Refused{Req: m.Req, Err: pgerr.Shutdown()})
	case *Detach:
		l.record(m)
	case *Attach:
		l.record(m)
		root.Send(m.From, &AttachRefused{Req: m.Req, Err: pgerr.Shutdown()})
	case *CancelLease:
		m.Cancel.Done()
	case *Spoiled:
		root.Send(m.Checkout.From, &Refused{Req: m.Checkout.Req, Err: pgerr.Shutdown()})
	case *backend.Lost: // its doubt has to reach the shard all the same
		if m.Doubts {
			l.reportLost(m)
		}
	case *backend.Hinted:
		l.reportHint(m)
	case *actor.Stopped:
		l.reportUnsettled()
	}
}
