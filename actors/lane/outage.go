package lane

import (
	"slices"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/lane/pool"
)

// Clients with reads = "lagging" go on while the shard has no primary. This file turns their checkouts and logins to a standby for that
// time, including those that were already waiting when the primary was lost.

// standbysReplacePrimary reports whether there is no primary, and a standby could take a checkout.
func (l *Lane) standbysReplacePrimary() bool {
	if !l.view.LacksPrimary() || l.paused || l.place.Late {
		return false
	}
	return slices.ContainsFunc(l.place.Standbys, func(host string) bool { return takesReads(l.hostPool(host), l.loop.Now()) })
}

func (co *Checkout) redirect() {
	co.Redirected = true
	co.Clearance = &catchup.Unproved
	co.Target = Standby
}

// redirectNew is for a checkout that is in no queue yet. One that comes back from a standby waits for the next tick, so that it cannot spin.
func (l *Lane) redirectNew(co *Checkout) {
	if co.Clearance == nil && !co.Redirected && l.standbysReplacePrimary() {
		co.redirect()
	}
}

// redirectWaiting is called at each tick.
func (l *Lane) redirectWaiting() {
	mayGo := func(co *Checkout) bool { return co.OrStandby && co.Clearance == nil }
	if !l.view.LacksPrimary() || !slices.ContainsFunc(l.waiters.asked, mayGo) || !l.standbysReplacePrimary() {
		return
	}
	for _, w := range l.write.machine.Withdraw(func(w *pool.Waiter) bool { return mayGo(w.Owner.(*Checkout)) }) {
		co := w.Owner.(*Checkout)
		co.redirect()
		l.requeue(co)
	}
}

// targetOf says which server's parameters a client is greeted with. What the primary has last reported is better than a standby's.
func (g *logins) targetOf(m *Attach) Target {
	l := g.lane
	standbyMayGreet := m.OrStandby && l.view.LacksPrimary() && len(l.view.Standbys) > 0
	if standbyMayGreet && l.params.primary.Load() == nil {
		return Standby
	}
	return m.Target
}

// greeting returns the parameters for a client that can be answered. It has not asked for a standby, so it must not hear of one.
func (g *logins) greeting(m *Attach) *StartupParams {
	if own := g.params(m.Target); own != nil || !m.OrStandby {
		return own
	}
	standby := g.params(Standby)
	if standby == nil {
		return nil
	}
	return standby.with(hotStandby, "off").with("default_transaction_read_only", "off")
}
