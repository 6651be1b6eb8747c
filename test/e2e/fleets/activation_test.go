package fleets

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// startActivated runs a stopped member as systemd does, which keeps the listening socket open whatever the member does with it.
func startActivated(t *testing.T, l *fleet.Lab, m *fleet.Member) *exec.Cmd {
	t.Helper()
	program, err := Program()
	Must(t, err)
	ln, err := net.Listen("tcp", m.Addr)
	Must(t, err)
	socket, err := ln.(*net.TCPListener).File()
	Must(t, errors.Join(err, ln.Close()))
	t.Cleanup(func() { socket.Close() })

	c := exec.Command("sh", "-c", `LISTEN_FDS=1 LISTEN_PID=$$ exec "$@"`, "sh", program, "serve", m.File)
	c.ExtraFiles = []*os.File{socket}
	Must(t, c.Start())
	l.Net.Runs(m.Name, c.Process.Pid)
	t.Cleanup(func() { _, _ = c.Process.Kill(), c.Wait() }) // It may have ended.
	Await(t, "the member sees its neighbour", func() bool {
		members, err := m.Fleet(t.Context())
		return err == nil && len(members) == 2 && members[0]["state"] == "alive" && members[1]["state"] == "alive"
	})
	return c
}

// A client that connects to systemd's socket waits there, and does not try the neighbour.
func TestActivatedMemberServesWhileItWaits(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Lines: []string{"drain_linger = '1h'", "drain_timeout = '1h'", "drain_close_port = true"}})
	m := l.Members[0]
	Must(t, m.Stop())
	process := startActivated(t, l, m)
	migration := holderAt(t, m, "transaction", "SELECT pg_advisory_lock(1)")
	Must(t, process.Process.Signal(syscall.SIGTERM))

	url := urlOf("transaction", m) + "&connect_timeout=5"
	Same(t, "logins are served", poll.Stays(time.Second, func() bool { return servedBy(t, url) == m.Addr }), true)
	migration.Asks(t, "SELECT pg_advisory_unlock(1)", "t")
	Must(t, migration.Expect(Administrator))
	Must(t, process.Wait())
}
