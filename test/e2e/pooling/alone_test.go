package pooling

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// These tests stop a process whose clients have nowhere else to go.

// stopAlone returns when the process is ready again.
func stopAlone(t *testing.T, l *Lab) {
	t.Helper()
	Must(t, l.Pooler.Signal(syscall.SIGTERM))
	Await(t, "the shutdown begins", func() bool { return strings.Contains(l.Pooler.Log(), "shutting down") })
	Await(t, "it is ready and takes logins", func() bool {
		_, err := l.Pooler.Get(t.Context(), "/readyz")
		return err == nil && takesLogins(l)
	})
}

func takesLogins(l *Lab) bool { return l.Transaction().With(func(*Raw) error { return nil }) == nil }

func TestLoneProcessServesWhileItWaits(t *testing.T) {
	t.Parallel()
	for _, work := range []struct{ name, setting, begin, goOn, end string }{
		{"lock", "drain_linger = '1h'", "SELECT pg_advisory_lock(1)", "SELECT 1", "SELECT pg_advisory_unlock(1)"},
		{"cursor", "drain_close_port = true", "DECLARE c CURSOR WITH HOLD FOR SELECT 1", "FETCH c", "CLOSE c"},
		{"transaction", "so_reuseport = true", "BEGIN", "SELECT 1", "COMMIT"},
	} {
		for _, mode := range []string{"transaction", "session"} {
			t.Run(work.name+"/"+mode, func(t *testing.T) {
				t.Parallel()
				l := NewLab(t, "18", "drain_timeout = '1h'", "event_loops = 2", work.setting)
				worker, other := MustLogin(t, l.Mode(mode)), MustLogin(t, l.Mode(mode))
				worker.Does(t, work.begin)
				other.Does(t, "CREATE TEMP TABLE mine ()")
				stopAlone(t, l)

				Same(t, "logins are taken", poll.Stays(time.Second, func() bool { return takesLogins(l) }), true)
				other.Does(t, "", "INSERT INTO mine DEFAULT VALUES")
				worker.Does(t, work.goOn, work.end)
				Must(t, worker.Expect(Administrator))
				Must(t, other.Expect(Administrator))
				Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
			})
		}
	}
}

// A lock that is taken after the signal does not keep the process, but a transaction that has become long does.
func TestLoneProcessAndLaterWork(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "drain_timeout = '1h'")
	migration := MustLogin(t, l.Transaction(), "application_name", "migration")
	migration.Does(t, "SELECT pg_advisory_lock(1)")
	stopAlone(t, l)

	leader, report := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction(), "application_name", "report")
	leader.Does(t, "SELECT pg_advisory_lock(2)")
	report.Does(t, "BEGIN", "SELECT pg_sleep(1.1)")
	migration.Does(t, "SELECT pg_advisory_unlock(1)", "SELECT pg_advisory_lock(3)")
	Await(t, "the status names the report", func() bool {
		page, err := l.Pooler.Get(t.Context(), "/")
		Must(t, err)
		return strings.Contains(page, `The shutdown waits for a client of application "report"`)
	})
	Same(t, "logins are taken", takesLogins(l), true)

	report.Does(t, "COMMIT")
	Must(t, leader.Expect(Administrator))
	Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
}
