package shared

import (
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
)

// AcceptedClient hands over the socket of a client whose startup packet is complete. EarlyBytes are the bytes that the client sent after
// that packet. The receiver owns the socket.
type AcceptedClient struct {
	Socket       eventloop.Socket
	Startup      wire.Startup
	EarlyBytes   []byte
	AcceptedAt   time.Time // when the connection was accepted
	LoginTimeout time.Duration
}
