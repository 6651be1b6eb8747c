package relay

import (
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// LocalResponder is a feature that answers some statements itself, even while its client has no server connection. A session gets one at
// the first text for which MaySignalServerProcess is true, and keeps it until the session ends.
type LocalResponder interface {
	// OfferRequest decides what happens to the bytes p of a client that is about to ask for a server connection. isWanted reports whether
	// the client still waits for the response, and may be called on the event loop at any later time.
	OfferRequest(p []byte, isWanted func() bool) ResponderDecision
	// JoinLease adds the responder to the features of a lease.
	JoinLease(l *Lease)
	// CancelHeldStatement fails the statement that the responder is delaying during a lease, and reports whether there was such a
	// statement.
	CancelHeldStatement() bool
}

// MaySignalServerProcess reports whether a text may signal a server process, as pg_cancel_backend() does, and so needs a LocalResponder.
func MaySignalServerProcess(facts sqltext.Facts) bool {
	return facts.Session != nil && facts.Session.SignalsBackend
}

// ResponderDecision says what the session must do with a request that it has offered to a LocalResponder.
type ResponderDecision struct {
	Action  ResponderAction
	Request request.LocallyAnswered
	Err     *pgerr.Error
}

// ResponderAction is what the session must do.
type ResponderAction uint8

// The actions.
const (
	WaitForResponder  ResponderAction = iota // do nothing until a ResponderResumed arrives
	ForwardToServer                          // get a server connection, as for any request
	ReadMoreOfRequest                        // offer the request again when more of it has arrived
	RespondLocally                           // answer ResponderDecision.Request
	RefuseRequest                            // fail the request with ResponderDecision.Err
)

// ResponderResumed is the message that a LocalResponder's goroutine sends to its session. The session calls Continue on its event loop.
type ResponderResumed struct{ Continue func() ResponderDecision }
