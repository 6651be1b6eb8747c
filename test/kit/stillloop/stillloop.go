// Package stillloop has an event loop for the tests of parts that need no socket.
package stillloop

import (
	"time"

	"fencepost/internal/eventloop"
)

// Loop is an eventloop.Loop whose time stands still. Any method that does not tell the time panics.
type Loop struct{ eventloop.Loop }

// Clock implements eventloop.Loop.
func (Loop) Clock() *eventloop.Clock { return new(eventloop.Clock) }

// Now implements eventloop.Loop.
func (Loop) Now() time.Time { return time.Time{} }
