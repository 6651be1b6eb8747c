package cancelkey

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/wire"
)

// Messages to the Registry.
type (
	// Register adds a session to the Registry under its cancel key.
	Register struct {
		Key wire.CancelKey
		PID *actor.PID
	}
	// Unregister removes a session from the Registry.
	Unregister struct {
		Key ShortKey
		Pid *actor.PID
	}
	// CancelRequest is a client's cancel request. Done is called, from any goroutine, when the request has been dealt with, whatever the
	// outcome. It may be called more than once.
	CancelRequest struct {
		Key  wire.CancelKey
		Done func()
		// Forwarded is set if the request came from another member of the fleet. Such a request is not forwarded to a member again.
		Forwarded bool
	}
)

// CancelQuery asks a session to cancel the statement that its client is running. The session calls Done on its loop when nothing more will
// be sent for this cancel. Done must tolerate a second call, because the Registry calls it too when the session ends.
type CancelQuery struct {
	Done func()
	// Failed is called before Done if the server may not have got the cancel. It may be nil.
	Failed func()
}

// SignalRequest carries a Signal to the Registry, and from there to each session that has the Signal's process ID. Answer is called at most
// once, from any goroutine. A session that ends meanwhile may never answer, so the sender needs a time limit.
type SignalRequest struct {
	Signal
	Answer func(SignalResult)
}
