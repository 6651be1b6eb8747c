package cancelkey

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/internal/wire"
)

// Messages to the cancel actor (Table).
type (
	// Bind makes a frontend known under its cancel key.
	Bind struct {
		Key wire.CancelKey
		PID *actor.PID
	}
	// Unbind ends it.
	Unbind struct {
		Head Head
		Pid  *actor.PID
	}
	// CancelRequest is a client's request; Done is called when it has been dealt with, for whatever reason, from any
	// goroutine.
	CancelRequest struct {
		Key  wire.CancelKey
		Done func()
		// Forwarded: another member passed it on. It is not passed on again.
		Forwarded bool
	}
)

// CancelQuery asks a session to cancel what its client runs. Done is called on the session's loop, at least once, when nothing more will
// be sent on its behalf.
type CancelQuery struct {
	Done func()
	// Failed is called before Done if the server may not have got the cancel. It may be nil.
	Failed func()
}

// SignalRequest carries a Signal to the Table, and from there to each session that has its ID. Answer is called at most once, from any
// goroutine. A session that ends meanwhile may never answer, so the sender needs a time limit.
type SignalRequest struct {
	Signal
	Answer func(Result)
}
