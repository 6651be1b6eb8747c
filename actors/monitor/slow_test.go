package monitor

import (
	"testing"
	"time"
)

// slowly is a primary whose logins take some time.
func slowly(login time.Duration) handler {
	return handler{serve: func(c *fakeConn) {
		time.Sleep(login)
		healthy.serve(c)
	}}
}

// A login that was reported as late still counts when it succeeds.
func TestLateLoginGoesOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFake(slowly(25 * time.Second))
		s := started(t, h, func(c *Config) { c.Limit = 45 * time.Second })
		find[*Failed](t, s, "report of the late login", nil)
		o := find[*Observed](t, s, "answer", nil)
		if took := time.Since(h.start); took != 25*time.Second || !o.Dialled.Equal(h.start) {
			t.Errorf("answered after %v, on a connection dialled after %v", took, o.Dialled.Sub(h.start))
		}
	})
}

// An attempt that hangs does not delay the next one.
func TestLateAttemptHoldsUpNoOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFake(blackhole, healthy)
		s := started(t, h, func(c *Config) { c.Limit = time.Hour })
		find[*Observed](t, s, "answer", nil)
		if took := time.Since(h.start); took > 4*time.Second {
			t.Errorf("answered after %v", took)
		}
	})
}

// A connection that took long to make is not given up at once for its age, but it is for another server at its address.
func TestRoutineReconnectAfterASlowLogin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFake(slowly(4 * time.Second))
		s := started(t, h, nil)
		for _, step := range []struct {
			after   time.Duration
			routine bool
			dials   int
		}{{7 * time.Second, true, 1}, {8 * time.Second, true, 2}, {time.Second, false, 3}} {
			s.drop()
			find[*Observed](t, s, "answer", nil)
			time.Sleep(step.after)
			s.tell(&Reconnect{Before: time.Now(), Routine: step.routine})
			time.Sleep(time.Millisecond)
			if dials := len(h.times()); dials != step.dials {
				t.Fatalf("%d dials after %+v", dials, step)
			}
		}
	})
}

// Lookups that always need 5 s give an answer, and are then no news.
func TestNamesAlwaysSlow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		z := &zone{}
		z.set("db", "10.0.0.1")
		z.delay(5 * time.Second)
		s := following(t, z, "db:5432")
		time.Sleep(4 * time.Second)
		told(s)
		time.Sleep(time.Minute)
		if got := told(s); got != "db:5432 [10.0.0.1:5432]" {
			t.Error(got)
		}
	})
}
