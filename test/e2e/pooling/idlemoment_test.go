package pooling

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// These tests stop a process whose clients have nowhere else to go, while their transactions keep beginning.

const (
	blockedWrite = "INSERT INTO said SELECT 1 FROM pg_advisory_xact_lock_shared(1)"
	hasWritten   = "C[INSERT 0 1] Z[I]"
)

func slowWrite(seconds float64) string {
	return fmt.Sprintf("INSERT INTO said SELECT 1 FROM pg_sleep(%g)", seconds)
}

func inBothModes(t *testing.T, test func(t *testing.T, mode string)) {
	for _, mode := range []string{"transaction", "session"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			test(t, mode)
		})
	}
}

// The write has only just begun when the work ends for which the process has waited.
func TestLoneProcessInterruptsNoLaterWrite(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, mode string) {
		l := NewSaidLab(t, "drain_timeout = '1h'", "event_loops = 2")
		earlier, writer, other := MustLogin(t, l.Mode(mode)), MustLogin(t, l.Mode(mode)), MustLogin(t, l.Mode(mode))
		release := l.Hold()
		earlier.Does(t, "BEGIN")
		other.Does(t, "CREATE TEMP TABLE mine ()")
		stopAlone(t, l)

		Must(t, writer.Send(Query(blockedWrite)))
		l.Eventually(1, "wait_event = 'advisory'")
		earlier.Does(t, "COMMIT")
		isServed := func() bool {
			_, err := other.Query("INSERT INTO mine DEFAULT VALUES")
			return err == nil && takesLogins(l)
		}
		Same(t, "the others are served", poll.Stays(2*time.Second, isServed), true)

		release()
		Must(t, writer.Expect(hasWritten+" "+Administrator))
		Must(t, other.Expect(Administrator))
		Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
	})
}

// Without a hold, one of the writes would always be more than a second old.
func TestLoneProcessOutlastsOverlappingWrites(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, mode string) {
		l := NewSaidLab(t, "drain_timeout = '1h'", "event_loops = 2")
		const writers = 3
		answers := make(chan string, 1000)
		for i := range writers {
			c := MustLogin(t, l.Mode(mode))
			Must(t, c.Send(Query(slowWrite(0.6*float64(i+1)))))
			go func() {
				for {
					got, _ := c.Answers(1)
					answers <- got
					if got != hasWritten {
						return
					}
					_ = c.Send(Query(slowWrite(1.8))) // The next answer shows whether the session has ended.
				}
			}()
		}
		written := 0
		for ; written < writers; written++ {
			Same(t, "an answer before the signal", <-answers, hasWritten)
		}
		Must(t, l.Pooler.Signal(syscall.SIGTERM))
		Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
		for ended := 0; ended < writers; {
			if got := <-answers; got == hasWritten {
				written++
			} else {
				Same(t, "the end of a session", got, Administrator)
				ended++
			}
		}
		Same(t, "rows", l.Value(RowsSaid), fmt.Sprint(written))
	})
}

// A leader keeps the process until drain_timeout. A client with long writes begins none that would be interrupted then.
func TestLoneProcessBeginsNoLongWriteNearItsDeadline(t *testing.T) {
	t.Parallel()
	l := NewSaidLab(t, "drain_timeout = '3s'")
	leader, writer := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	leader.Does(t, "SELECT pg_advisory_lock(2)")
	writer.Does(t, slowWrite(1.1))
	l.Hold()
	Must(t, l.Pooler.Signal(syscall.SIGTERM))
	Await(t, "it waits for the leader", func() bool { return strings.Contains(l.Pooler.Log(), "no other process is ready") })
	_ = writer.Send(Query(blockedWrite)) // On a slow machine the session has ended already.
	Must(t, writer.Expect(Administrator))
	Must(t, leader.Expect(Administrator))
}

// A lock that is taken after the signal does not keep the process, but the statements of its holder are not interrupted.
func TestLoneProcessEndsABusyLaterHolder(t *testing.T) {
	t.Parallel()
	inBothModes(t, func(t *testing.T, mode string) {
		l := NewSaidLab(t, "drain_timeout = '1h'")
		earlier, holder := MustLogin(t, l.Mode(mode)), MustLogin(t, l.Mode(mode))
		earlier.Does(t, "BEGIN")
		stopAlone(t, l)
		holder.Does(t, "SELECT pg_advisory_lock(2)")
		earlier.Does(t, "COMMIT")
		written := 0
		Await(t, "the holder's session ends", func() bool {
			_ = holder.Send(Query(slowWrite(0.1))) // The answer shows whether the session has ended.
			got, _ := holder.Answers(1)
			if got == hasWritten {
				written++
				return false
			}
			Same(t, "the end of the session", got, Administrator)
			return true
		})
		Same(t, "rows", l.Value(RowsSaid), fmt.Sprint(written))
	})
}

// A connection that never logs in must not keep the port closed. With the fault, that lasts five seconds.
func TestTimedLoneProcessIgnoresASilentConnection(t *testing.T) {
	for name, c := range map[string]struct {
		settings []string
		hasWork  bool
	}{
		"serves on":   {[]string{"so_reuseport = true", "drain_timeout = '1h'"}, true},
		"exits":       {[]string{"so_reuseport = true", "drain_timeout = '1h'"}, false},
		"closed port": {[]string{"drain_close_port = true", "drain_timeout = '1h'"}, false},
		"no timeout":  {[]string{"so_reuseport = true"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "18", c.settings...)
			MustDial(t, l.Pooler.Addr)
			worker := MustLogin(t, l.Transaction())
			if c.hasWork {
				worker.Does(t, "BEGIN")
			}
			began := time.Now()
			if c.hasWork {
				stopAlone(t, l)
			} else {
				Must(t, l.Pooler.Signal(syscall.SIGTERM))
				Await(t, "Fencepost ends", func() bool { return !l.Pooler.Running() })
			}
			AtMost(t, "the time without logins", time.Since(began), 4*time.Second)
			worker.Terminate()
		})
	}
}
