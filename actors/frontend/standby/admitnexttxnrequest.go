package standby

import (
	"slices"

	"fencepost/actors/barrier/catchup"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file decides where the later requests of a READ ONLY transaction on a standby run. A request that keeptxnmovable.go accepts waits at the
// barrier like a single read, but it waits for the particular standby that runs the transaction.

// admission is the decision about a later request of a READ ONLY transaction on a standby.
type admission uint8

const (
	// admitted: the standby gets the request now.
	admitted admission = iota
	// awaitRestOfRequest: the request waits until it has arrived completely.
	awaitRestOfRequest
	// awaitBarrier: the request waits for the barrier.
	awaitBarrier
	// moveToPrimary: the transaction must move to the primary.
	moveToPrimary
)

// AdmitRequest reports whether the transaction's next request, at the start of p, goes to the standby now. If not, the request waits for
// the rest of its bytes or for the standby to catch up, or the transaction has moved to the primary. In each case the caller must keep p as
// unconsumed input (the stash).
func (s *RoutedRead) AdmitRequest(p []byte) bool {
	result, why := s.decideAdmission(p)
	switch result {
	case moveToPrimary:
		s.FallBackToPrimary(why, s.UninspectedCheckinCondition())
	case awaitBarrier: // The session stays in phase Active.
		planner := s.router()
		planner.askBarrier(s.owner.BeginBarrierWait(), s.Backend.Host())
	}
	return result == admitted
}

// decideAdmission decides about the request at the start of p. The reason is nonzero only with moveToPrimary.
func (s *RoutedRead) decideAdmission(p []byte) (admission, reads.ServedByPrimaryReason) {
	switch {
	case !s.InTransaction() || len(p) == 0 || p[0] == wire.MsgTerminate:
		return admitted, 0
	case !s.checksEachRequest():
		return admitUnless(s.whyMoveToPrimary(p))
	case request.ClientWillSendMoreUnprompted(p):
		return awaitRestOfRequest, 0
	}
	r := s.AnalyseRequest(p)
	if why := whyUnfitForStandby(s.Reader, r); why != 0 {
		return moveToPrimary, why
	}
	planner := s.router()
	next, why := planner.checkRequest(s.transaction, p, r)
	if why == 0 {
		why = s.whyCustomDefaultsDiffer()
	}
	isProved := s.provedFreshUpTo-s.BytesSent >= max(r.Len, 1)
	switch {
	case why != 0:
		return moveToPrimary, why
	case isProved || !next.needsBarrier:
		s.transaction.sent = next
		return admitted, 0
	case s.ReadMode == reads.ModePrimary: // the settings were reloaded
		return moveToPrimary, reads.NoStandby
	}
	s.awaitsBarrier = true
	s.provedFreshUpTo = s.BytesSent + len(p)
	return awaitBarrier, 0
}

func (s *RoutedRead) router() Router {
	return Router{Client: s.Client, Session: s.Session, Cache: s.cache, Plan: s.plan, Checkout: s.checkout, Owner: s.owner}
}

func admitUnless(why reads.ServedByPrimaryReason) (admission, reads.ServedByPrimaryReason) {
	if why != 0 {
		return moveToPrimary, why
	}
	return admitted, 0
}

// AwaitsBarrier reports whether a request inside the transaction is waiting for the standby to catch up. s may be nil.
func (s *RoutedRead) AwaitsBarrier() bool { return s != nil && s.awaitsBarrier }

// OnCatchUpWaitEnded handles the barrier's answer for a request that waits inside the transaction. The parameter why is 0 if the standby has
// caught up. Otherwise the transaction moves to the primary.
func (s *RoutedRead) OnCatchUpWaitEnded(why reads.ServedByPrimaryReason) {
	s.Stats.Reads.BarrierWait.Observe(s.Now().Sub(s.owner.Status().OldestRequestAt))
	s.awaitsBarrier = false
	if why == 0 {
		why = s.whyStandbyIneligible(&s.plan.Eligible)
	}
	if why != 0 {
		s.FallBackToPrimary(why, s.UninspectedCheckinCondition())
		return
	}
	s.expectConfirmations(&s.plan.Eligible)
}

// whyStandbyIneligible checks the lease's connection against the barrier's EligibleStandbys, as the lane does before it grants a
// connection. It returns 0 if the connection may serve the read.
func (s *RoutedRead) whyStandbyIneligible(eligible *catchup.EligibleStandbys) reads.ServedByPrimaryReason {
	shard, host := s.Route.Spec.Shard, s.Backend.Host()
	doubted, _ := shard.InDoubt() // The doubt is read before the view, because it ends only after the view that resolves it is published.
	view := shard.Current()
	switch {
	case !eligible.IsPrimaryUnchanged(view.Elected, view.Epoch, doubted):
		return reads.NoPrimary
	case !slices.Contains(view.Standbys, host):
		return reads.NoStandby
	case eligible.CheckConnection(host, s.Backend.Login().Proof) != catchup.HasAllCommits:
		return reads.StandbysBehind
	}
	return 0
}
