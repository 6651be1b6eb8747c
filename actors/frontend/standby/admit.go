package standby

import (
	"slices"

	"fencepost/actors/barrier/catchup"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file decides about the later requests of a READ ONLY transaction on a standby. One that judge.go accepts waits at the barrier
// like a single read, but for the standby that has the transaction.

// Admission says what becomes of such a request.
type Admission uint8

// The admissions.
const (
	// Admitted: the standby gets it now.
	Admitted Admission = iota
	// Incomplete: it waits for its rest.
	Incomplete
	// Unproved: it waits for the barrier, which the caller must ask.
	Unproved
	// ForPrimary: the transaction must move to the primary.
	ForPrimary
)

// Admit decides about the request that p begins with. The reason is for ForPrimary.
func (s *Read) Admit(p []byte) (Admission, reads.Reason) {
	switch {
	case !s.InTransaction() || len(p) == 0 || p[0] == wire.MsgTerminate:
		return Admitted, 0
	case !s.IsJudged():
		return unless(s.whyLeaveStandby(p))
	case request.IsStillArriving(p):
		return Incomplete, 0
	}
	r := s.ReadRequest(p)
	if why := unfitForStandby(s.Reader, r); why != 0 {
		return ForPrimary, why
	}
	planner := s.planner()
	next, why := planner.judgeRequest(s.transaction, p, r)
	if why == 0 {
		why = s.WhyCustomDefaultsDiffer()
	}
	isProved := s.provedUpTo-s.BytesSent >= max(r.Len, 1)
	switch {
	case why != 0:
		return ForPrimary, why
	case isProved || !next.needsProof:
		s.transaction.sent = next
		return Admitted, 0
	case s.Reading == reads.Primary: // the settings were reloaded
		return ForPrimary, reads.NoStandby
	}
	s.AwaitsBarrier = true
	s.provedUpTo = s.BytesSent + len(p)
	return Unproved, 0
}

func (s *Read) planner() Planner {
	return Planner{Client: s.Client, Session: s.Session, Recent: s.recent, Plan: s.plan}
}

func unless(why reads.Reason) (Admission, reads.Reason) {
	if why != 0 {
		return ForPrimary, why
	}
	return Admitted, 0
}

// Released takes the barrier's answer for an Unproved request, and says why the primary must run that after all.
func (s *Read) Released(why reads.Reason) reads.Reason {
	s.AwaitsBarrier = false
	if why == 0 {
		why = s.whyClearanceFails(&s.plan.Clearance)
	}
	if why == 0 {
		s.expectConfirmations(&s.plan.Clearance)
	}
	return why
}

// whyClearanceFails checks the lease's connection against a clearance, as the lane does before it grants one.
func (s *Read) whyClearanceFails(clearance *catchup.Clearance) reads.Reason {
	shard, host := s.Route.Spec.Shard, s.Backend.Host()
	doubted, _ := shard.InDoubt() // A doubt ends after the view that resolves it is published, so it must be read first.
	view := shard.Current()
	switch {
	case !clearance.Holds(view.Elected, view.Epoch, doubted):
		return reads.NoPrimary
	case !slices.Contains(view.Standbys, host):
		return reads.NoStandby
	case clearance.Admits(host, s.Backend.Login().Proof) != catchup.Admitted:
		return reads.Behind
	}
	return 0
}
