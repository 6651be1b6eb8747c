//go:build !linux

package eventloop

import "time"

// Silence is known only on Linux.
func Silence(*Conn) time.Duration { return 0 }
