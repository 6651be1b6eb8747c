package eventloop

import (
	"time"

	"golang.org/x/sys/unix"
)

// Silence is how long no data has arrived. It is 0 if data waits to be read, and for anything but a TCP socket on Linux.
// The kernel keeps that time anyway, so reading data costs nothing extra.
func Silence(c *Conn) time.Duration {
	if c == nil || c.stream != nil {
		return 0
	}
	unread, err := unix.IoctlGetInt(int(c.fd), unix.SIOCINQ)
	if err != nil || unread > 0 {
		return 0
	}
	info, err := unix.GetsockoptTCPInfo(int(c.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(info.Last_data_recv) * time.Millisecond
}

// IsRetransmitting reports whether TCP has timed out on data that the peer's kernel has still not acknowledged.
// A peer that is merely busy does not cause that.
func IsRetransmitting(c *Conn) bool {
	if c == nil || c.stream != nil {
		return false
	}
	info, err := unix.GetsockoptTCPInfo(int(c.fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && info.Retransmits > 0
}
