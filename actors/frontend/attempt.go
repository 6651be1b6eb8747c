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

// This file has the one way in which a request is tried again, whatever has gone wrong with its last attempt.

// attempt is what the session knows of its try to get a request to a server. The request itself is in the stash of the client's socket
// until it is sent, and in the lease's journal from then on.
type attempt struct {
	lane.Checkout
	// text is that of the client's first message, if hasText is set. It travels with the attempt so that it is read only once.
	text    request.Text
	hasText bool
	// isRetry says that the request has had another connection before.
	isRetry bool
	// preludeFailed is set if a prelude has failed for the request. Its settings then take a round trip of their own.
	preludeFailed bool
	standby       standby.Plan
}

// firstText returns the text of the first stashed message, or nil if that has not been read.
func (a *attempt) firstText() *request.Text {
	if !a.hasText {
		return nil
	}
	return &a.text
}

// retryReason is why an attempt has failed without any effect.
type retryReason uint8

const (
	// unfitConnection: nothing of the request has been sent, and the connection cannot serve this client.
	unfitConnection retryReason = iota
	// lostConnection: Frontend.loss says what must happen on the next connection before the request is sent.
	lostConnection
	// failedPrelude: the server has skipped the request.
	failedPrelude
	// leftStandby: the primary must serve the read, or the rest of the transaction.
	leftStandby
	// outdatedParse: the server has refused the Bind of a statement whose Parse was left out (package reuse).
	outdatedParse
)

// retryStep is what comes next.
type retryStep uint8

const (
	// keepTurn has the connection closed, and waits for another at the place in the queue that the request had.
	keepTurn retryStep = iota
	// queueAgain gives the connection back, and asks for another within the request's old deadline. queueAnew has a new deadline.
	queueAgain
	queueAnew
	// moveTransaction gives the connection back. The client's next request opens the transaction on another.
	moveTransaction
	// sameConnection sends the request again at once.
	sameConnection
	// tellCancelled gives the connection back, and fails the request.
	tellCancelled
)

// stepAfter is the table of retries. hadAnswers says that the client has had answers in this transaction.
func stepAfter(why retryReason, wasCancelled, hadAnswers bool) retryStep {
	switch {
	case why == unfitConnection, why == lostConnection:
		return keepTurn
	case why == outdatedParse:
		return sameConnection
	case why == leftStandby && hadAnswers:
		return moveTransaction
	case wasCancelled:
		return tellCancelled
	case why == leftStandby:
		return queueAnew
	}
	return queueAgain
}

// retry takes the request back, and begins its next attempt. A connection that is given back has this condition.
func (f *Frontend) retry(why retryReason, condition pool.Condition) {
	l := f.lease
	wasSent := f.takeBackFor(why)
	wasCancelled := wasSent && l.Journal.Cancelled()
	switch stepAfter(why, wasCancelled, l.standby != nil && l.standby.HasAnswered) {
	case keepTurn:
		f.endLease()
		if f.phase != phase.Waiting { // It still is if nothing was sent on the connection.
			f.enter(phase.Waiting)
		}
		f.lane.Send(f.Root, &lane.Spoiled{Backend: l.Backend, Checkout: &f.attempt.Checkout})
	case queueAgain:
		f.giveBack(condition)
		f.checkOut(f.attempt.Deadline)
	case queueAnew:
		f.giveBack(condition)
		f.checkOut(f.Route.WaitUntil(f.Now()))
	case moveTransaction:
		f.beginMove(condition, wasCancelled)
	case sameConnection:
		f.relayAgain()
	case tellCancelled:
		f.giveBack(condition)
		f.refuse(pgerr.Canceled())
	}
}

// takeBackFor puts what was sent of the request back into the stash, and reports whether there was anything.
func (f *Frontend) takeBackFor(why retryReason) (wasSent bool) {
	l := f.lease
	sent, _ := l.Journal.Request()
	switch {
	case why == unfitConnection, why == leftStandby && (f.phase != phase.Active || f.isBetweenRequests()):
		return false
	case why == lostConnection && f.loss.commit != nil:
		sent = f.loss.commit.Request
	case why == failedPrelude:
		sent = l.Backend.PrecededRequest()
		f.Conn.Stash(f.Conn.Stashed()[l.unsentAfterPrelude:])
		f.opening = openingOf(l.Backend.PrecedingBegin())
		f.attempt.preludeFailed = true
		f.terminated = false
	}
	f.rewind(sent)
	return true
}

// rewind puts unanswered bytes back in front of the client's stash, and forgets all that the session has noted about them.
func (f *Frontend) rewind(sent []byte) {
	f.lease.Backend.Statements().Disown()
	f.Conn.Stash(slices.Concat(sent, f.Conn.Stashed()))
	f.scanner.Reset()
	f.session.Changes = nil
	if f.listening != nil {
		f.listening.TakeBack()
	}
	if f.reset != nil {
		f.reset.TakeBack()
	}
}

// relayAgain sends the stashed request on the same lease as if for the first time. It keeps the time of the first attempt.
func (f *Frontend) relayAgain() {
	l := f.lease
	sent, _ := l.Journal.Request()
	l.BytesSent -= len(sent)
	l.AwaitsAnswers = false
	l.RolledBack = false
	requested, began := f.requested, f.txBegan
	f.relayStash()
	f.requested, f.txBegan = requested, began
}
