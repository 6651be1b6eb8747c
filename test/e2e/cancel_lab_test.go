package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
)

// wired is a lab with a relay between Fencepost and the server, which knows cancel requests from sessions.
type wired struct {
	*lab
	wire *relay.Relay
}

// newWired makes a database and starts Fencepost in front of it, behind a relay.
func newWired(t testing.TB, version string, lines ...string) *wired {
	t.Helper()
	n, db := newDatabase(t, version)
	w := startWired(t, n.Addr(), db, lines...)
	w.node, w.db = n, db
	return w
}

// startWired starts Fencepost behind a relay in front of any server.
func startWired(t testing.TB, server, db string, lines ...string) *wired {
	t.Helper()
	r := startRelay(t, server)
	w := &wired{lab: &lab{t: t}, wire: r}
	w.pooler = startPooler(t, settings{host: r.Addr(), dbname: db, lines: lines})
	return w
}

// startRelay starts a relay that ends with the test.
func startRelay(t testing.TB, server string) *relay.Relay {
	t.Helper()
	r, err := relay.Listen(server)
	must(t, err)
	t.Cleanup(r.Close)
	return r
}

// lead makes a relay an address behind which servers come and go: what was open to the former one is reset. To nobody:
// connections are closed at once.
func lead(r *relay.Relay, server string) {
	r.Lead(server)
	r.Reset()
}

// treat has all cancel requests treated alike from now on.
func (w *wired) treat(t relay.Treatment) {
	w.wire.Treat(func() relay.Treatment { return t })
}

// outcomes are the cancels by outcome, those that are not zero, as "delivered 2, queue 1".
func (w *wired) outcomes() string {
	w.t.Helper()
	m, err := w.pooler.Metrics(w.t.Context())
	must(w.t, err)
	sums := m.By("fencepost_pool_cancels_total", "outcome")
	var all []string
	for _, name := range []string{"delivered", "not_sent", "uncertain", "timed_out", "dropped", "queue", "idle"} {
		if sums[name] > 0 {
			all = append(all, fmt.Sprintf("%s %v", name, sums[name]))
		}
	}
	return strings.Join(all, ", ")
}

// counted waits until the outcomes are as wanted.
func (w *wired) counted(want string) {
	w.t.Helper()
	got := ""
	if err := poll.Eventually(func() (bool, error) { got = w.outcomes(); return got == want, nil }); err != nil {
		w.t.Errorf("cancels by outcome: %q, want %q", got, want)
	}
}

// sleepy is a statement that says when it begins and runs for so long. The tag makes it unique.
func sleepy(tag string, runs time.Duration) string {
	return fmt.Sprintf("DO $$BEGIN RAISE NOTICE '%s'; PERFORM pg_sleep(%f); END$$", tag, runs.Seconds())
}

// blocked sends a statement that ends when no hold is left on the test's database, and waits until it runs.
func (c *raw) blocked(tag string) error {
	if err := c.send(query(fmt.Sprintf("DO $$BEGIN RAISE NOTICE '%s'; PERFORM pg_advisory_xact_lock_shared(1); END$$", tag))); err != nil {
		return err
	}
	return c.expect("N[" + tag + "]")
}

// hold keeps blocked statements from ending until it is released.
func (l *lab) hold() (release func()) {
	l.t.Helper()
	conn := l.admin()
	_, err := conn.Exec(l.t.Context(), "SELECT pg_advisory_lock(1)")
	must(l.t, err)
	release = sync.OnceFunc(func() { conn.Close(context.WithoutCancel(l.t.Context())) }) //nolint:errcheck // the server sees its end
	l.t.Cleanup(release)
	return release
}

// begun sends a sleepy statement and waits until it runs.
func (c *raw) begun(tag string, runs time.Duration) error {
	if err := c.send(query(sleepy(tag, runs))); err != nil {
		return err
	}
	return c.expect("N[" + tag + "]")
}

// loginKey logs in with a version of the protocol.
func loginKey(t testing.TB, addr string, version uint32) *raw {
	t.Helper()
	c := mustDial(t, addr)
	must(t, c.write(startupPacket(version, "user", anyUser, "database", "transaction")))
	must(t, c.expect("R[0] Z[I]"))
	return c
}

// startOnUnix starts Fencepost with a unix socket beside its TCP port, and returns the socket's address as libpq would
// have it: folder and port.
func startOnUnix(t testing.TB, s settings) (*pooler, string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "fp-") // a socket's path must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s.lines = append(s.lines, fmt.Sprintf("unix_socket_dir = %q", dir))
	p := startPooler(t, s)
	_, port, err := net.SplitHostPort(p.addr)
	must(t, err)
	return p, net.JoinHostPort(dir, port)
}
