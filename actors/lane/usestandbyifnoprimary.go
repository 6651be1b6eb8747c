package lane

import (
	"slices"

	"fencepost/actors/barrier/catchup"
	"fencepost/actors/lane/pool"
)

// Clients with reads = "lagging" keep working while the shard has no primary. During that time, this file redirects their checkouts and
// logins to a standby, including those that were already waiting when the primary was lost.

// canFallBackToStandby reports whether there is no primary, and a standby could take a checkout.
func (l *Lane) canFallBackToStandby() bool {
	if !l.view.LacksPrimary() || l.paused || l.place.Late {
		return false
	}
	return slices.ContainsFunc(l.place.Standbys, func(host string) bool { return acceptsRoutedReads(l.hostPool(host), l.loop.Now()) })
}

func (co *Checkout) redirectToStandby() {
	co.Redirected = true
	co.Clearance = &catchup.AnyStandby
	co.Target = Standby
}

// redirectNewToStandby redirects a checkout that is not queued yet, if there is no primary and a standby can take it. A checkout that has
// already come back from a standby waits for the next tick instead, so that it cannot spin.
func (l *Lane) redirectNewToStandby(co *Checkout) {
	if co.Clearance == nil && !co.Redirected && l.canFallBackToStandby() {
		co.redirectToStandby()
	}
}

// redirectWaitersToStandby moves the waiting checkouts that allow it (OrStandby) to a standby while there is no primary. It is called at
// each tick.
func (l *Lane) redirectWaitersToStandby() {
	mayGo := func(co *Checkout) bool { return co.OrStandby && co.Clearance == nil }
	if !l.view.LacksPrimary() || !slices.ContainsFunc(l.waiters.asked, mayGo) || !l.canFallBackToStandby() {
		return
	}
	for _, w := range l.write.machine.Withdraw(func(w *pool.Waiter) bool { return mayGo(w.Owner.(*Checkout)) }) {
		co := w.Owner.(*Checkout)
		co.redirectToStandby()
		l.requeue(co)
	}
}

// loginTarget returns the kind of server whose parameters go into a client's login response. The primary's cached parameters are preferred
// to a standby's, even while there is no primary.
func (g *logins) loginTarget(m *Attach) Target {
	l := g.lane
	mayUseStandbyParams := m.OrStandby && l.view.LacksPrimary() && len(l.view.Standbys) > 0
	if mayUseStandbyParams && l.params.primary.Load() == nil {
		return Standby
	}
	return m.Target
}

// loginResponseParams returns the parameters for a client's login response, or nil if none are cached. If it falls back to a standby's
// parameters, it hides the signs of a standby, because the client has not asked for one.
func (g *logins) loginResponseParams(m *Attach) *StartupParams {
	if own := g.params(m.Target); own != nil || !m.OrStandby {
		return own
	}
	standby := g.params(Standby)
	if standby == nil {
		return nil
	}
	return standby.with(hotStandby, "off").with("default_transaction_read_only", "off")
}
