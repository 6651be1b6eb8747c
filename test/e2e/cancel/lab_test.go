package cancel

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// wired is a lab with a relay between Fencepost and the server, which knows cancel requests from sessions.
type wired struct {
	*Lab
	wire *relay.Relay
}

// newWired makes a database and starts Fencepost in front of it, behind a relay.
func newWired(t testing.TB, version string, lines ...string) *wired {
	t.Helper()
	n, db := NewDatabase(t, version)
	w := startWired(t, n.Addr(), db, lines...)
	w.Node, w.DB = n, db
	return w
}

// startWired starts Fencepost behind a relay in front of any server.
func startWired(t testing.TB, server, db string, lines ...string) *wired {
	t.Helper()
	r := StartRelay(t, server)
	w := &wired{Lab: &Lab{T: t}, wire: r}
	w.Pooler = StartPooler(t, Settings{Host: r.Addr(), DBName: db, Lines: lines})
	return w
}

// treat has all cancel requests treated alike from now on.
func (w *wired) treat(t relay.Treatment) {
	w.wire.Treat(func() relay.Treatment { return t })
}

// outcomes are the cancels by outcome, those that are not zero, as "delivered 2, queue 1".
func (w *wired) outcomes() string {
	w.T.Helper()
	m, err := w.Pooler.Metrics(w.T.Context())
	Must(w.T, err)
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
	w.T.Helper()
	got := ""
	if err := poll.Eventually(func() (bool, error) { got = w.outcomes(); return got == want, nil }); err != nil {
		w.T.Errorf("cancels by outcome: %q, want %q", got, want)
	}
}
