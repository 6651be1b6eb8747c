//go:build !linux

package eventloop

import "time"

// Silence is known only on Linux.
func Silence(*Conn) time.Duration { return 0 }

// IsRetransmitting is known only on Linux.
func IsRetransmitting(*Conn) bool { return false }
