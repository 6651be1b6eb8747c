package frontend

import (
	"fencepost/actors/barrier"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// This file is the session's side of package standby.

func (f *Frontend) readsMayUseStandbys() bool { return standby.MayUseStandbys(&f.Client, &f.session) }

// standbyRouter returns the standby.Router for the current request. f.attempt must not be nil.
func (f *Frontend) standbyRouter() *standby.Router {
	return &standby.Router{
		Client:            &f.Client,
		Session:           &f.session,
		Cache:             &f.sessions.standbyReads,
		Plan:              &f.attempt.standbyPlan,
		Checkout:          &f.attempt.Checkout,
		Owner:             standbySession{f},
		HasListenChannels: f.listening != nil,
		HasResetFeature:   f.reset != nil,
	}
}

// standbyRead returns the read that is routed to a standby in place of the primary. It returns nil if the session has no lease for such a
// read.
func (f *Frontend) standbyRead() *standby.RoutedRead {
	if f.lease == nil {
		return nil
	}
	return f.lease.standbyRead
}

// onStandbyDecision continues a read once it is known whether a standby may serve it. The decision comes from the barrier, which waits
// until a standby has caught up, or from the lane, if it has refused a standby. The parameter why is the reason for which the primary must
// serve the read, or 0 if the read may go to a standby.
func (f *Frontend) onStandbyDecision(req uint64, why reads.ServedByPrimaryReason) {
	switch {
	case req != f.req:
	case f.standbyRead().AwaitsBarrier():
		f.lease.standbyRead.OnCatchUpWaitEnded(why)
		f.stashPending = true
	case f.phase == phase.Waiting:
		f.standbyRouter().CheckOutStandbyOrPrimary(why)
	}
}

// onStandbyDeclined handles the lane's reply that it has no suitable connection to a standby.
func (f *Frontend) onStandbyDeclined(m *lane.Declined) {
	if m.Moved != "" { // the standby's address leads to a different server than the one that the barrier has checked
		f.Root.Send(f.Deps.Barrier, &barrier.StandbyIdentityChanged{Shard: f.Route.Spec.Shard, Host: m.Moved})
	}
	f.onStandbyDecision(m.Req, m.Why)
}

// beginStandbyRead is called when the lane has granted a standby's connection. It returns false if the request has continued without that
// connection.
func (f *Frontend) beginStandbyRead() bool {
	l := f.lease
	read := &l.featureStorage.standby
	if !f.standbyRouter().BeginRoutedRead(read, &l.Lease) {
		return false
	}
	l.standbyRead = read
	return true
}

// OnStandbyNotConsidered counts, for SHOW READS, a read for which no standby was considered. It implements relay.FeatureActivator.
func (f *Frontend) OnStandbyNotConsidered(m request.Message, facts sqltext.Facts) {
	l := f.lease
	if l.standbyRead == nil {
		standby.CountUnroutedRead(&l.Lease, m, facts)
	}
	l.UnroutedReadReason = 0
}

// standbySession implements standby.ClientSession.
type standbySession struct{ f *Frontend }

func (s standbySession) Status() standby.SessionStatus {
	f := s.f
	status := standby.SessionStatus{
		Phase:               f.phase,
		RequestIsMidMessage: !f.scanner.AtBoundary(),
		AnswerIsMidMessage:  f.midAnswer,
		ClientHasTerminated: f.terminated,
		IsLoggingIn:         f.startup != nil,
		RetriesWithParse:    f.lease != nil && f.lease.autoPrepare.RetriesIfBindFails(),
		OldestRequestAt:     f.requested,
	}
	if f.ownQuery != nil {
		status.InternalQueryPurpose = f.ownQuery.Purpose
	}
	return status
}

func (s standbySession) SendCheckout() { s.f.lane.Send(s.f.Root, &s.f.attempt.Checkout) }

func (s standbySession) BeginBarrierWait() uint64 {
	s.f.requested = s.f.Now()
	s.f.req++
	return s.f.req
}

func (s standbySession) RequestCatalog() { s.f.requestCatalogIfDue() }

func (s standbySession) ReleaseBackend(condition pool.Condition) { s.f.checkIn(condition) }

func (s standbySession) CancelAtCheckin() { s.f.checkin.Cancel = true }

func (s standbySession) MoveToPrimary(condition pool.Condition) { s.f.retry(leftStandby, condition) }

func (s standbySession) FailRead(e *pgerr.Error) { s.f.failStandbyRead(e) }

func (s standbySession) EndSession(e *pgerr.Error) { s.f.fail(e) }

func (s standbySession) EndTurn() { s.f.endTurn() }
