package frontend

import (
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
)

// This file lets a relay.LocalResponder answer a request in the place of a server. The session is in phase Waiting meanwhile, so cancels and
// time limits work as they do in a pool's queue.

// mayHaveResponder reports whether the client has a local responder (a feature that answers some statements without a server), or its
// request needs one. An ordinary request pays only for this check.
func (f *Frontend) mayHaveResponder() bool {
	return f.responder != nil || f.attempt.hasText && relay.MaySignalServerProcess(f.attempt.firstMessageText.Facts)
}

// OnLocalResponderNeeded implements relay.FeatureActivator.
func (f *Frontend) OnLocalResponderNeeded() {
	if f.responder != nil || f.sessions.NewResponder == nil || f.IsReplication() {
		return
	}
	f.responder = f.sessions.NewResponder(&f.Client, &f.session)
	if f.lease != nil {
		f.responder.JoinLease(&f.lease.Lease)
	}
}

// offerToResponder offers the stashed request to the local responder, and reports whether the responder has taken it. The request's
// checkout must be filled in, but not yet sent.
func (f *Frontend) offerToResponder() bool {
	f.OnLocalResponderNeeded()
	// A transaction that has left a standby may have failed, or have settings of its own.
	hasMoved := f.opening != nil && f.opening.moved != nil
	isFresh := !f.attempt.isRetry && !hasMoved && f.isAtOrdinaryWork()
	if f.responder == nil || !isFresh {
		return false
	}
	req := f.req
	response := f.responder.OfferRequest(f.Conn.Stashed(), func() bool { return f.phase == phase.Waiting && f.req == req })
	if response.Action == relay.ForwardToServer {
		return false
	}
	f.applyResponse(response)
	return true
}

func (f *Frontend) applyResponse(r relay.ResponderDecision) {
	switch r.Action {
	case relay.WaitForResponder:
	case relay.ForwardToServer:
		f.lane.Send(f.Root, &f.attempt.Checkout)
		f.sessions.watchForLongWaits()
	case relay.ReadMoreOfRequest:
		f.becomeIdle()
		f.stashPending = false
	case relay.RespondLocally:
		f.answerLocally(r.Request)
	case relay.RefuseRequest:
		f.refuseRequest(r.Err)
	}
}
