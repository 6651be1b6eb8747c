package protocol

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"testing"

	"go.uber.org/goleak"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	"fencepost/supervisor"
	. "fencepost/test/e2e"
)

// held is what a process could lose.
type held struct{ descriptors, goroutines, actors int }

func holdsNow(t testing.TB, s *supervisor.Fencepost) held {
	t.Helper()
	fds, err := os.ReadDir("/proc/self/fd")
	Must(t, err)
	return held{len(fds), runtime.NumGoroutine(), s.Actors()}
}

// holds is what is held when nothing changes any more.
func holds(t testing.TB, s *supervisor.Fencepost) held {
	t.Helper()
	last, same := held{}, 0
	err := poll.Eventually(func() (bool, error) {
		now := holdsNow(t, s)
		if same++; now != last {
			last, same = now, 0
		}
		return same >= 30, nil
	})
	if err != nil {
		t.Fatalf("what is held keeps changing: %v", err)
	}
	return last
}

// settlesAt waits until what is held is what was held before.
func settlesAt(t testing.TB, what string, s *supervisor.Fencepost, before held) {
	t.Helper()
	var now held
	if err := poll.Eventually(func() (bool, error) { now = holdsNow(t, s); return now == before, nil }); err != nil {
		buf := make([]byte, 1<<20)
		t.Errorf("%s: before %+v, after %+v\n%s", what, before, now, Short(string(buf[:runtime.Stack(buf, true)])))
	}
}

// Thousands of clients (in a full run ten thousand) come and go in every way, then everything that clients can do wrong is done: descriptors,
// goroutines and actors are what they were, and at the end nothing is left at all. Not parallel: it counts what the whole
// process holds.
func TestNothingLeaks(t *testing.T) {
	clients := 1000
	if Full {
		clients = 10000
	}
	kind := cmp.Or(os.Getenv(product.LoopVariable), "auto")
	for _, loops := range []struct {
		kind  string
		loops int
	}{{kind, 1}, {kind, 2}, {"portable", 2}} {
		t.Run(fmt.Sprintf("%s, %d loops", loops.kind, loops.loops), func(t *testing.T) {
			n, db := NewDatabase(t, "18")
			ignore := goleak.IgnoreCurrent()
			t.Cleanup(func() { // behind the end of Fencepost
				// The actor runtime's throttle lives for a second behind a dead letter, longer than goleak waits.
				if poll.Eventually(func() (bool, error) { return goleak.Find(ignore) == nil, nil }) != nil {
					Should(t, goleak.Find(ignore))
				}
			})
			s, addr := StartInside(t, Settings{Host: n.Addr(), DBName: db, Lines: []string{"default_pool_size = 8", fmt.Sprintf("event_loop = %q", loops.kind),
				fmt.Sprintf("event_loops = %d", loops.loops)}})
			l := &Lab{T: t, Node: n, DB: db, Pooler: &Pooler{Addr: addr}}
			l.SQL("CREATE TABLE held AS SELECT id, 0 AS n FROM generate_series(1, 100) id", "CREATE TABLE copied (n int, t text)", "GRANT ALL ON held, copied TO PUBLIC")
			fill(l, 8)
			for range 2 * loops.loops { // a pool that was asked for once keeps its lanes
				Greet(addr, StartupPacket(Version30, "user", AnyUser, "database", "missing")) //nolint:errcheck // it is refused
			}
			before := holds(t, s)
			comeAndGo(l, clients)
			fill(l, 8)
			settlesAt(t, "after clients that came and went", s, before)
			misbehave(l)
			fill(l, 8)
			settlesAt(t, "after clients that misbehaved", s, before)
		})
	}
}

// fill opens every connection the pools may have.
func fill(l *Lab, n int) {
	l.T.Helper()
	l.AtRest()
	l.Whole(l.Transaction(), n)
	l.Whole(l.Session(), n)
	l.PoolsAtRest()
}

// comeAndGo has n clients come, half of them ask something, and go.
func comeAndGo(l *Lab, n int) {
	l.T.Helper()
	const together = 20
	l.Each(together, func(i int) error {
		for k := range n / together {
			at := []Place{l.Transaction(), l.Session()}[k%2]
			c := try.Get(at.Login())
			if k%4 < 2 {
				if got, err := c.Query("SELECT 'here'"); err != nil || got != "here" {
					return fmt.Errorf("%s, %w", got, err)
				}
			}
			Departures[(i+k)%3].Go(c)
			c.Socket.Close()
		}
		return nil
	})
}

// misbehave does what other tests do one by one.
func misbehave(l *Lab) {
	l.T.Helper()
	var open []*Raw
	for i, p := range predicaments {
		if p.finishes || i%7 == 6 { // no more than the pool has
			continue
		}
		for _, d := range Departures {
			c, err := []Place{l.Transaction(), l.Session()}[i%2].Login()
			Must(l.T, err)
			Must(l.T, c.Hold(p.talk(i+1)), p.name)
			Must(l.T, c.Write([]byte(p.rest)))
			d.Go(c)
			open = append(open, c)
		}
	}
	for _, bad := range badGreetings {
		if _, err := Greet(l.Pooler.Addr, bad.packet); err != nil {
			l.T.Errorf("%s: %v", bad.name, err)
		}
	}
	for _, p := range badMessages {
		c, err := l.Transaction().Login()
		Must(l.T, err)
		Must(l.T, c.Write([]byte(p)))
		c.First("") //nolint:errcheck // to the end, whatever comes
		open = append(open, c)
	}
	l.Terminate()
	for _, c := range open {
		c.Socket.Close()
	}
}
