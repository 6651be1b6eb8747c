package standby

import (
	"fencepost/actors/barrier/catchup"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/reads"
	"fencepost/internal/request"
)

// This file routes a read's checkout to a standby's connection, or back to the primary.

// TryRouteToStandby sends the stashed request r on its way to a standby if a standby may serve it, and reports whether it has. The Checkout
// must already be filled in for the primary.
func (pl *Router) TryRouteToStandby(r *request.Request) bool {
	switch {
	case !pl.chooseStandby(r):
		return false
	case pl.ReadMode == reads.ModeLagging:
		pl.Checkout.Clearance = &catchup.AnyStandby
		pl.Checkout.Target = lane.Standby
		pl.Owner.SendCheckout()
	default:
		pl.askBarrier(pl.Checkout.Req, "")
	}
	return true
}

// CheckOutStandbyOrPrimary sends the next checkout for a read. The read has either waited at the barrier for a standby to catch up, or a
// standby's pool or connection could not serve it.
//
// If the parameter why is 0, the read goes to one of the standbys that the barrier has named as eligible. Otherwise it goes to the primary.
// A checkout that the lane had redirected to a standby, for lack of a primary, always waits for the primary again.
func (pl *Router) CheckOutStandbyOrPrimary(why reads.ServedByPrimaryReason) {
	checkout, now := pl.Checkout, pl.Now()
	if checkout.Redirected {
		checkout.OrStandby = checkout.OrStandby && why != reads.Serializable
		pl.waitForPrimary()
		return
	}
	if comesFromBarrier := checkout.Clearance == nil; comesFromBarrier {
		pl.noteBarrierResult(now.Sub(checkout.Enqueued), why)
	}
	if why != 0 {
		pl.Stats.Reads.CountOnPrimary(why)
		pl.waitForPrimary()
		return
	}
	checkout.Clearance = &pl.Plan.Eligible
	checkout.Target = lane.Standby
	checkout.Enqueued = now
	pl.Owner.SendCheckout()
}

func (pl *Router) waitForPrimary() {
	pl.Checkout.Clearance = nil
	pl.Checkout.Target = pl.Target
	pl.Owner.SendCheckout()
}

// BeginRoutedRead is called when the lane has granted a standby's connection. It adds the given RoutedRead to the lease l as a feature. If
// it reports false, the lease has ended, and the session has sent another checkout for the request.
func (pl *Router) BeginRoutedRead(read *RoutedRead, l *relay.Lease) bool {
	if pl.Checkout.Redirected && !pl.acceptRedirection() {
		return false
	}
	read.joinLease(l, pl)
	l.RecordAsBackendUser(!read.IsTransaction || read.checksEachRequest())
	l.Backend.BeginRoutedRead(read)
	if why := read.whyBackendUnfit(pl.Checkout.Clearance); why != 0 {
		pl.Owner.ReleaseBackend(pool.Clean)
		pl.CheckOutStandbyOrPrimary(why)
		return false
	}
	pl.Session.LoginResponse = nil
	return true
}

// acceptRedirection reports whether the request can run on a standby's connection that was granted in place of the primary's
// (servewithoutprimary.go). If not, it releases the connection, and the checkout waits for the primary again.
func (pl *Router) acceptRedirection() bool {
	canRun, awaitsCatalog := pl.planWithoutPrimary(pl.Owner.Status().IsLoggingIn)
	if canRun {
		return true
	}
	if awaitsCatalog {
		pl.Owner.RequestCatalog()
		pl.Checkout.OrStandby = true
	}
	pl.Owner.ReleaseBackend(pool.Clean)
	pl.waitForPrimary()
	return false
}

// FallBackIfServersDiffer sends the read to the primary if the standby could give it another result, and reports whether it has.
func (s *RoutedRead) FallBackIfServersDiffer() bool {
	why := s.whyServersDiffer()
	if why != 0 {
		s.FallBackBeforeSending(why)
	}
	return why != 0
}

func (s *RoutedRead) whyServersDiffer() reads.ServedByPrimaryReason {
	ofPrimary, ofStandby := s.checkout.PrimarySurroundings, &s.Backend.Login().Origin.ServerEnv
	switch {
	case ofPrimary == nil:
	case ofStandby.DefaultsDiffer(ofPrimary):
		return reads.DefaultsDiffer
	case ofStandby.CollationsDiffer(ofPrimary):
		return reads.CollationsDiffer
	case ofStandby.ClocksDiffer(ofPrimary):
		return reads.ClocksDiffer
	}
	return s.whyCustomDefaultsDiffer()
}

// FallBackBeforeSending sends the read to the primary. It must be called before any part of the read is sent to the standby.
func (s *RoutedRead) FallBackBeforeSending(why reads.ServedByPrimaryReason) {
	if s.owner.Status().Phase == phase.Asking {
		s.FallBackToPrimary(why, pool.Clean)
		return
	}
	planner := s.router()
	s.owner.ReleaseBackend(pool.Clean)
	planner.CheckOutStandbyOrPrimary(why)
}
