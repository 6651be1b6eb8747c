package load

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// TestLoginAcrossAStandstill checks that a login may time out only if the load itself was too late for it.
func TestLoginAcrossAStandstill(t *testing.T) {
	timedOut := &pgconn.PgError{Severity: "FATAL", Code: "08P01", Message: "client_login_timeout"}
	internal := &pgconn.PgError{Severity: "FATAL", Code: "XX000", Message: "internal error"}
	for _, c := range []struct {
		name           string
		running, still time.Duration
		err            error
		violations     int
	}{
		{"closed after a standstill", time.Second, 8 * time.Second, io.ErrUnexpectedEOF, 0},
		{"timed out after a standstill", time.Second, 8 * time.Second, timedOut, 0},
		{"another error after a standstill", time.Second, 8 * time.Second, internal, 1},
		{"closed before the timeout", time.Second, 2 * time.Second, io.ErrUnexpectedEOF, 1},
		{"closed without a standstill", 8 * time.Second, 0, io.ErrUnexpectedEOF, 1},
		{"timed out without a standstill", 8 * time.Second, 0, timedOut, 1},
		{"late even without the standstill", 7 * time.Second, 8 * time.Second, timedOut, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := testRun()
				r.hard = t.Context()
				r.standstills.beat(time.Now())
				time.Sleep(time.Minute) // a standstill before the login excuses nothing
				r.standstills.beat(time.Now())

				began := time.Now()
				for range c.running / beatInterval {
					time.Sleep(beatInterval)
					r.standstills.beat(time.Now())
				}
				time.Sleep(c.still)
				r.judgeLogin(&r.dbs[0], "before the watch has noticed", began, c.err)
				r.standstills.beat(time.Now())
				r.judgeLogin(&r.dbs[0], "after the watch has noticed", began, c.err)
				if r.count() != 2*c.violations {
					t.Errorf("got %v, wanted %d for each login", r.violations, c.violations)
				}
			})
		})
	}
}

func TestSuspicionDoesNotAgeInAStandstill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := testRun()
		w := &watcher{r: r, suspect: map[string]time.Time{}}
		look := func() {
			r.standstills.beat(time.Now())
			w.lasts("backend", ownerlessFor, orphan, "a backend has no owner")
		}
		look()
		time.Sleep(2 * ownerlessFor)
		look()
		if r.count() != 0 {
			t.Fatalf("the standstill was counted: %v", r.violations)
		}
		for range ownerlessFor / beatInterval {
			time.Sleep(beatInterval)
			look()
		}
		if r.count() != 1 {
			t.Errorf("got %v, wanted one violation", r.violations)
		}
	})
}
