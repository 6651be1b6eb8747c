package e2e

import (
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/relay"
	"fencepost/soak/writer"
)

// Lead makes a relay an address behind which servers come and go: what was open to the former one is reset. To nobody:
// connections are closed at once.
func Lead(r *relay.Relay, server string) {
	r.Lead(server)
	r.Reset()
}

// Freezable is a running Fencepost: a member of a fleet, or a Pooler.
type Freezable interface {
	Process() *program.Process
	Signal(syscall.Signal) error
}

// Freeze stops a Fencepost process, and returns when all of it stands still, which on a busy machine may take some time.
func Freeze(t *testing.T, m Freezable) {
	t.Helper()
	Must(t, m.Signal(syscall.SIGSTOP))
	Await(t, "the process is stopped", func() bool {
		threads, err := procfs.AllThreads(m.Process().PID())
		Must(t, err)
		return !slices.ContainsFunc(threads, func(p procfs.Proc) bool { s, err := p.Stat(); return err == nil && s.State != "T" })
	})
	t.Cleanup(func() { m.Signal(syscall.SIGCONT) }) //nolint:errcheck // it may have gone on
}

// StartFleet starts a fleet that is ended, and whose logs are looked at, when the test ends.
func StartFleet(t testing.TB, c fleet.Config) *fleet.Lab {
	t.Helper()
	path, err := Program()
	Must(t, err)
	c.Program = path
	// At the soak's pace the writers of one test would fill both cores of a small machine.
	c.Pace = 10 * time.Millisecond
	l, err := fleet.Start(t.Context(), c)
	Must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, m := range l.Members {
				t.Log(m.LogEnd())
			}
		}
		Should(t, l.Close())
	})
	return l
}

// WriteAll starts n writers at every member, and returns when each of them has written to a server.
func WriteAll(t *testing.T, l *fleet.Lab, n int, to *fleet.Server) fleet.Everywhere {
	t.Helper()
	began := time.Now()
	all := l.WriteAll(n)
	t.Cleanup(all.End)
	Must(t, all.Await(t.Context(), to.Port, began))
	return all
}

// Late counts the writes that a server acknowledged although they began after a moment, and says how long after it the last did.
func Late(w *writer.Group, by *fleet.Server, since time.Time) (n int, last time.Duration) {
	for _, a := range w.Acks() {
		if a.Port == by.Port && a.Began.After(since) {
			n++
			last = max(last, a.Began.Sub(since))
		}
	}
	return n, last
}

// ShardShows waits until a column of a member's SHOW SHARDS contains a text.
func ShardShows(t *testing.T, m *fleet.Member, column, part string) {
	t.Helper()
	var row map[string]string
	err := poll.Eventually(func() (ok bool, err error) {
		row, err = m.Shard(t.Context())
		return strings.Contains(row[column], part), err
	})
	if err != nil {
		t.Fatalf("%s of %s lacks %q: %v: %v", column, m.Name, part, row, err)
	}
}

// Sharded is settings of the shard, for fleet.Config.Change.
func Sharded(more product.Section) func(int, product.Settings) {
	return func(_ int, s product.Settings) { maps.Copy(s["shards"]["main"].(product.Section), more) }
}
