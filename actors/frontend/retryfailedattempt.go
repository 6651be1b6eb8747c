package frontend

import (
	"slices"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
)

// This file tries a request again after an attempt that has failed without any effect. The retryReason constants list the causes.

// requestAttempt is the state of one attempt to get a request to a server. The request itself is in the stash of the client's socket until
// it is sent, and in the lease's journal from then on.
type requestAttempt struct {
	lane.Checkout
	// firstMessageText is the analysed SQL of the request's first message. It is valid only if hasText is set. The attempt keeps it so that
	// the SQL is analysed only once.
	firstMessageText request.AnalysedSQL
	hasText          bool
	// isRetry says that checkOut was called in a phase other than Idle, as it is for a request that has had another connection before. The
	// step requeueAtSamePosition does not set it.
	isRetry bool
	// preludeFailed is set if a prelude has failed for the request. The client's settings are then applied in a separate round trip.
	preludeFailed bool
	standbyPlan   standby.RoutePlan
}

// firstText returns the analysed SQL of the first stashed message, or nil if that message has not been analysed.
func (a *requestAttempt) firstText() *request.AnalysedSQL {
	if !a.hasText {
		return nil
	}
	return &a.firstMessageText
}

// retryReason is why an attempt has failed without any effect.
type retryReason uint8

const (
	// unusableConnection: the connection cannot serve this client. The request is in the stash.
	unusableConnection retryReason = iota
	// failedPrelude: the prelude has failed, so the server has skipped the request.
	failedPrelude
	// leftStandby: the primary must serve the read, or the rest of the transaction.
	leftStandby
	// outdatedParse: the server has refused the Bind of a statement whose Parse was left out (package autoprepare).
	outdatedParse
)

// retryStep says how a session continues after a failed attempt.
type retryStep uint8

const (
	// requeueAtSamePosition has the connection closed, and waits for another connection at the request's old place in the queue.
	requeueAtSamePosition retryStep = iota
	// requeueWithOldDeadline gives the connection back, and asks for another within the request's old deadline. requeueWithNewDeadline does
	// the same with a new deadline.
	requeueWithOldDeadline
	requeueWithNewDeadline
	// moveTransaction gives the connection back. The client's next request reopens the transaction on another connection.
	moveTransaction
	// resendOnSameConnection sends the request again at once.
	resendOnSameConnection
	// failAsCancelled gives the connection back, and fails the request.
	failAsCancelled
)

// chooseRetryStep decides how to continue after a failed attempt. hadAnswers says that the client has had answers in this transaction.
func chooseRetryStep(why retryReason, wasCancelled, hadAnswers bool) retryStep {
	switch {
	case why == unusableConnection:
		return requeueAtSamePosition
	case why == outdatedParse:
		return resendOnSameConnection
	case why == leftStandby && hadAnswers:
		return moveTransaction
	case wasCancelled:
		return failAsCancelled
	case why == leftStandby:
		return requeueWithNewDeadline
	}
	return requeueWithOldDeadline
}

// retry puts the request of a failed attempt back into the stash, and continues as chooseRetryStep decides. If that returns the server
// connection to the pool, condition tells the pool what state the connection is in.
func (f *Frontend) retry(why retryReason, condition pool.Condition) {
	l := f.lease
	wasSent := f.restashRequest(why)
	wasCancelled := wasSent && l.Journal.Cancelled()
	switch chooseRetryStep(why, wasCancelled, l.standbyRead != nil && l.standbyRead.ClientHasHadAnswer) {
	case requeueAtSamePosition:
		owner := f.leaseLane()
		f.endLease()
		if f.phase != phase.Waiting { // The phase is still Waiting if nothing was sent on the connection.
			f.enter(phase.Waiting)
		}
		owner.Send(f.Root, &lane.Spoiled{Backend: l.Backend, Checkout: &f.attempt.Checkout})
	case requeueWithOldDeadline:
		f.checkIn(condition)
		f.checkOut(f.attempt.Deadline)
	case requeueWithNewDeadline:
		f.checkIn(condition)
		f.checkOut(f.Route.CheckoutDeadline(f.Now()))
	case moveTransaction:
		f.beginMoveToPrimary(condition, wasCancelled)
	case resendOnSameConnection:
		f.resendOnSameLease()
	case failAsCancelled:
		f.checkIn(condition)
		f.refuseRequest(pgerr.Canceled())
	}
}

// restashRequest puts the part of the request that was already sent back into the stash, and reports whether there was such a part.
func (f *Frontend) restashRequest(why retryReason) (wasSent bool) {
	l := f.lease
	sent, _ := l.Journal.CurrentRequest()
	switch {
	case why == unusableConnection, why == leftStandby && (f.phase != phase.Active || f.isBetweenRequests()):
		return false
	case why == failedPrelude:
		sent = l.Backend.RequestAfterPrelude()
		f.Conn.Stash(f.Conn.Stashed()[l.unsentAfterPrelude:])
		f.opening = pendingBeginFor(l.Backend.QueuedBegin())
		f.attempt.preludeFailed = true
		f.terminated = false
	}
	f.restashUnanswered(sent)
	return true
}

// restashUnanswered puts unanswered bytes back in front of the client's stash, and undoes what the session recorded when it sent them.
func (f *Frontend) restashUnanswered(sent []byte) {
	f.lease.Backend.Statements().UndoPendingForClient()
	f.Conn.Stash(slices.Concat(sent, f.Conn.Stashed()))
	f.scanner.Reset()
	f.session.UninspectedChanges = nil
	if f.listening != nil {
		f.listening.ForgetUnansweredUnlistens()
	}
	if f.reset != nil {
		f.reset.ForgetUnansweredMessages()
	}
}

// resendOnSameLease sends the stashed request on the same lease as if for the first time. The request and its transaction keep the start
// times of the first attempt.
func (f *Frontend) resendOnSameLease() {
	l := f.lease
	sent, _ := l.Journal.CurrentRequest()
	l.BytesSent -= len(sent)
	l.NextMessageAwaitsAnswers = false
	l.HadErrorOrRollback = false
	requested, began := f.requested, f.txBegan
	f.relayStash()
	f.requested = requested
	f.txBegan = began
}
