package eventloop

import (
	"net"

	"golang.org/x/sys/unix"
)

// PeerUID is the user id of the process at the other end of a Unix socket, as it was when that process connected. It is false for any
// other socket, and on systems that do not say.
func PeerUID(s Socket) (uid uint32, ok bool) {
	sock, is := s.(*socket)
	if !is || sock.taken || !sock.unix {
		return 0, false
	}
	ask := func(fd uintptr) {
		if c, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			uid, ok = c.Uid, true
		}
	}
	if sock.stream == nil {
		ask(uintptr(sock.fd))
		return uid, ok
	}
	if nc, is := sock.stream.nc.(*net.UnixConn); is {
		if raw, err := nc.SyscallConn(); err == nil {
			_ = raw.Control(ask) // ok stays false
		}
	}
	return uid, ok
}
