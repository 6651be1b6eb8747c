package lane

import (
	"slices"
	"time"

	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

// probeEvery is how often a lane in which a write waits logs in to a candidate.
const probeEvery = time.Second

// probeCandidates has a backend opened to each host that may be the primary although its monitor cannot tell, as long as a
// write waits for one: the shard needs the identity that the server reports at login. One that said it some time ago is
// replaced.
func (l *Lane) probeCandidates() {
	for _, host := range l.view.Candidates {
		hp, now := l.hostPool(host), l.loop.Now()
		var old []*pool.Slot
		hp.entries(func(e *entry) {
			if p := e.known(); e.slot.State() == pool.Idle && p != nil && now.Sub(p.Asked) >= probeEvery {
				old = append(old, e.slot)
			}
		})
		if hp.setWarm(); hp.warm == 0 {
			continue
		}
		for _, s := range old {
			hp.step(pool.Retire{Slot: s})
		}
	}
	l.refuseHopelessLogins()
}

// refuseHopelessLogins refuses the logins that wait for a primary, if every host that may be the primary refuses this pool's password,
// or asks for a login method that Fencepost lacks. They go on waiting while a host is down, and while a standby may be about to succeed
// a known primary.
func (l *Lane) refuseHopelessLogins() {
	v := l.view
	if v.Elected != "" || len(v.Candidates) == 0 || len(l.logins.pending) == 0 {
		return
	}
	allAnswer := len(v.Candidates)+len(v.Standbys) >= l.spec.Shard.HostCount()
	mayFailOver := v.Floor != 0 && len(v.Standbys) > 0
	if !allAnswer || mayFailOver {
		return
	}
	var refusal *pgerr.Error
	for _, host := range v.Candidates {
		hp := l.hostPool(host)
		if !hp.machine.Refuses(l.now()) || !isHopeless(hp.refusal) {
			return
		}
		refusal = hp.refusal
	}
	l.logins.refuse(func(a *login) bool { return a.at == l.unplaced }, refusal)
}

// isHopeless leaves out a refusal by pg_hba.conf, which a cluster manager may use during a failover. refusal may be nil.
func isHopeless(refusal *pgerr.Error) bool {
	return refusal.IsUnsupportedServerMethod() || refusal != nil && refusal.Code == pgerr.InvalidPassword
}

// primaryWanted reports whether a checkout or login waits for the primary, or would be refused for lack of one. A login
// with another target counts while no server at all is known for it.
func (l *Lane) primaryWanted() bool {
	return l.place.Refuses(ReadWrite) ||
		slices.ContainsFunc(l.logins.pending, func(a *login) bool { return a.Target == ReadWrite || a.at == l.unplaced }) ||
		slices.ContainsFunc(l.write.machine.Waiters(), func(w *pool.Waiter) bool { return w.Owner.(*Checkout).Target == ReadWrite })
}

// oldestWrite is since when the first write waits for a primary, or for the first connection to it that can take writes;
// zero if none does.
func (l *Lane) oldestWrite() (since time.Time) {
	earlier := func(t time.Time) {
		if since.IsZero() || t.Before(since) {
			since = t
		}
	}
	hp := l.write
	if hp.busy() > 0 || hp.sibling.other((*sibling).inUse) {
		return time.Time{} // they can write
	}
	hp.entries(func(e *entry) {
		if e.fence != nil && e.fence.co != nil {
			earlier(e.fence.co.Enqueued.ToTime())
		}
	})
	for _, w := range hp.machine.Waiters() {
		if w.Owner.(*Checkout).Target == ReadWrite {
			earlier(w.Enqueued.ToTime())
		}
	}
	for _, a := range l.logins.pending {
		if a.Target == ReadWrite {
			earlier(a.Since)
		}
	}
	return since
}
