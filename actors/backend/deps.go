package backend

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/backend/cancellease"
	"fencepost/actors/backend/serversession"
	"fencepost/internal/connreserve"
	"fencepost/internal/eventloop"
	"fencepost/internal/tracing"
)

// Deps are what all backends share.
type Deps struct {
	Group       Sockets
	Dialer      Dialer
	Names       serversession.TrackedParamNames
	Log         zerolog.Logger
	CancelLimit func() time.Duration // cancel_ack_timeout
	// CancelVanished says whether what a client that vanished was running is cancelled (cancel_on_disconnect).
	CancelVanished func() bool
	Commits        CancelSafetyCoordinator   // nil: no server has a synchronous standby
	Orphans        *OrphanTerminator         // nil: the processes of lost connections are left alone, and nobody calls TerminateRunningRequest
	Room           *connreserve.SlotRequests // nil: the pools make no way for the check before a cancel
	Cancels        *atomic.Int64             // CancelRequests on their way, and the checks before them
	Tracer         *tracing.Tracer           // may be nil
	Leases         func() CancelLeases       // of one backend: new(cancellease.Machine)
}

// CancelLeases say when a backend may be handed on although cancels were sent for it (package cancellease).
type CancelLeases interface {
	Step(now time.Time, ev cancellease.Event) []cancellease.Effect
	Hold(holder uint64) bool
	Leave()
	InFlight() int
	Spoiled() bool
	MayBeHandedOn() bool
}

// Sockets turns a connection made by a Dialer into a socket for a loop.
type Sockets interface {
	Socket(nc net.Conn) (eventloop.Socket, error)
}
