package supervisor

import (
	"errors"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"

	"fencepost/internal/config"
)

// The kernel reports the tcp_* settings and listen_backlog of a listening socket.
func TestSocketOptions(t *testing.T) {
	t.Parallel()
	b := &sockets{}
	if err := b.listen(&config.Fencepost{ListenAddr: "127.0.0.1", TCPKeepalive: true, TCPKeepIdle: 11 * time.Second, TCPKeepIntvl: 12 * time.Second,
		TCPKeepCnt: 13, TCPUserTimeout: 14 * time.Second, TCPSocketBuffer: 15000, TCPDeferAccept: true}, &Inherited{}, zerolog.Nop()); err != nil {
		t.Fatal(err)
	}
	defer b.close()
	if err := errors.Join(setBacklog(b.tcp[0], 16), b.copyAll()); err != nil {
		t.Fatal(err)
	}
	for level, options := range map[int]map[int]int{
		unix.SOL_SOCKET:  {unix.SO_KEEPALIVE: 1, unix.SO_SNDBUF: 30000, unix.SO_RCVBUF: 30000}, // the kernel doubles sizes
		unix.IPPROTO_TCP: {unix.TCP_KEEPIDLE: 11, unix.TCP_KEEPINTVL: 12, unix.TCP_KEEPCNT: 13, unix.TCP_USER_TIMEOUT: 14000},
	} {
		for name, want := range options {
			if got, err := unix.GetsockoptInt(b.copies.fds[0], level, name); got != want {
				t.Error(level, name, got, err)
			}
		}
	}
	if got, err := unix.GetsockoptInt(b.copies.fds[0], unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT); got == 0 {
		t.Error("tcp_defer_accept", err)
	}
	if got, err := unix.GetsockoptTCPInfo(b.copies.fds[0], unix.IPPROTO_TCP, unix.TCP_INFO); err != nil || got.Sacked != 16 { // as ss reads it
		t.Error("listen_backlog", got, err)
	}
}
