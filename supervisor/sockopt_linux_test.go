package supervisor

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"

	"fencepost/actors/admin"
	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

// The kernel reports tcp_defer_accept and listen_backlog of a listening socket.
func TestSocketOptions(t *testing.T) {
	t.Parallel()
	b := &sockets{}
	if err := b.listen(&config.Fencepost{ListenAddr: "127.0.0.1", TCPDeferAccept: true}, &Inherited{}, zerolog.Nop()); err != nil {
		t.Fatal(err)
	}
	defer b.close()
	if err := errors.Join(setBacklog(b.tcp[0], 16), b.copyAll()); err != nil {
		t.Fatal(err)
	}
	if got, err := unix.GetsockoptInt(b.copies.fds[0], unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT); got == 0 {
		t.Error("tcp_defer_accept", err)
	}
	if got, err := unix.GetsockoptTCPInfo(b.copies.fds[0], unix.IPPROTO_TCP, unix.TCP_INFO); err != nil || got.Sacked != 16 { // as ss reads it
		t.Error("listen_backlog", got, err)
	}
}

func TestAPredecessorsListenerGetsTheNewOptions(t *testing.T) {
	t.Parallel()
	ln := try.Get(openTCP(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, &config.Fencepost{}, &Inherited{}))
	f := &config.Fencepost{ListenAddr: "127.0.0.1", ListenPort: ln.Addr().(*net.TCPAddr).Port, TCPSocketBuffer: 15000}
	b := &sockets{}
	defer b.close()
	try.To(b.listen(f, &Inherited{Listeners: []net.Listener{ln}}, zerolog.Nop()))
	try.To(b.copyAll())
	if got, err := unix.GetsockoptInt(b.copies.fds[0], unix.SOL_SOCKET, unix.SO_RCVBUF); got != 30000 {
		t.Error("tcp_socket_buffer", got, err)
	}
}

func TestServerConnectionsFollowTCPKeepalive(t *testing.T) {
	t.Parallel()
	server := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { try.To(server.Close()) })
	for isOn, want := range map[bool]int{false: 0, true: 1} {
		conn := try.Get(net.Dial("tcp", server.Addr().String()))
		raw := try.Get(conn.(*net.TCPConn).SyscallConn())
		tune(&config.Fencepost{TCPKeepalive: isOn})(raw)
		try.To(raw.Control(func(fd uintptr) {
			if got := try.Get(unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE)); got != want {
				t.Errorf("tcp_keepalive = %t, and SO_KEEPALIVE is %d", isOn, got)
			}
		}))
		try.To(conn.Close())
	}
}

const tcpSettings = `
[fencepost]
listen_port = %d
event_loop = %q
unix_socket_dir = ""
admin_http = ""
tcp_socket_buffer = 15000
%s
[shards.main]
hosts = ["127.0.0.1:1"]
monitor_user = "ops"
[databases.app]
shard = "main"
[users.ops]
password = "o"
`

func TestNewClientsGetTheReloadedTCPSettings(t *testing.T) {
	for _, loop := range []string{"epoll", "portable"} {
		t.Run(loop, func(t *testing.T) {
			port := free(t)
			path := filepath.Join(t.TempDir(), "fencepost.toml")
			save := func(lines string) {
				try.To(os.WriteFile(path, fmt.Appendf(nil, tcpSettings, port, loop, lines), 0o600))
			}
			save(`tcp_user_timeout = "5s"`)
			s := try.Get(Start(try.Get(config.Load(path)), "test", zerolog.Nop()))
			defer func() {
				s.Shutdown(admin.ShutdownImmediate)
				try.To(s.Wait())
			}()
			expect := func(level int, options map[int]int) {
				t.Helper()
				for whose, fd := range map[string]int{"client": acceptedSocket(t, port), "listener": s.sockets.copies.fds[0]} {
					for name, want := range options {
						if got, err := unix.GetsockoptInt(fd, level, name); got != want {
							t.Errorf("%s: option %d of level %d is %d, want %d (%v)", whose, name, level, got, want, err)
						}
					}
				}
			}
			expect(unix.SOL_SOCKET, map[int]int{unix.SO_KEEPALIVE: 1, unix.SO_SNDBUF: 30000, unix.SO_RCVBUF: 30000}) // The kernel doubles sizes.
			expect(unix.IPPROTO_TCP, map[int]int{unix.TCP_USER_TIMEOUT: 5000})

			save("tcp_keepidle = '11s'\ntcp_keepintvl = '12s'\ntcp_keepcnt = 13")
			try.To(s.Reload())
			expect(unix.IPPROTO_TCP, map[int]int{unix.TCP_KEEPIDLE: 11, unix.TCP_KEEPINTVL: 12, unix.TCP_KEEPCNT: 13, unix.TCP_USER_TIMEOUT: 0})

			save("tcp_keepalive = false")
			try.To(s.Reload())
			expect(unix.SOL_SOCKET, map[int]int{unix.SO_KEEPALIVE: 0})

			save("tcp_keepidle = '0s'")
			try.To(s.Reload())
			systemIdle := strings.TrimSpace(string(try.Get(os.ReadFile("/proc/sys/net/ipv4/tcp_keepalive_time"))))
			expect(unix.IPPROTO_TCP, map[int]int{unix.TCP_KEEPIDLE: try.Get(strconv.Atoi(systemIdle))})

			// A client that has waited in systemd's socket has inherited nothing.
			try.To(unix.SetsockoptInt(s.sockets.copies.fds[0], unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0))
			if try.Get(unix.GetsockoptInt(acceptedSocket(t, port), unix.SOL_SOCKET, unix.SO_KEEPALIVE)) != 1 {
				t.Error("a client's keepalive depends on the listener")
			}
		})
	}
}

// acceptedSocket connects to a port of this process, waits for a first answer, and returns the descriptor of the other end.
func acceptedSocket(t *testing.T, port int) int {
	client := try.Get(net.Dial("tcp", fmt.Sprint("127.0.0.1:", port)))
	t.Cleanup(func() { try.To(client.Close()) })
	try.Get(client.Write(try.Get(new(pgproto3.SSLRequest).Encode(nil))))
	try.Get(client.Read(make([]byte, 1)))
	for _, entry := range try.Get(os.ReadDir("/proc/self/fd")) {
		fd := try.Get(strconv.Atoi(entry.Name()))
		address, _ := unix.Getpeername(fd)
		if peer, ok := address.(*unix.SockaddrInet4); ok && peer.Port == client.LocalAddr().(*net.TCPAddr).Port {
			return fd
		}
	}
	t.Fatal("no socket is connected to the client")
	return -1
}
