package shared

import (
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
)

// Admit hands over the socket of a client whose startup packet is complete; Early is what it sent behind that
// packet. The receiver owns the socket.
type Admit struct {
	Socket  eventloop.Socket
	Startup wire.Startup
	Early   []byte
	Since   time.Time // when the connection was accepted
	Timeout time.Duration
}
