package cancel

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// The pool is full, 60 clients run and 40 wait. All are cancelled at once, and all are released (field case 2.02).
func TestCancelReleasesAll(t *testing.T) {
	// Not parallel: its load would hold up the relays of the fleet tests.
	const running, waiting = 60, 40
	w := newWired(t, "18", fmt.Sprintf("default_pool_size = %d", running))
	var all []*Raw
	for i := range running {
		c := MustLogin(t, w.Transaction())
		Must(t, c.Begun(fmt.Sprintf("r%d", i), 10*time.Minute))
		all = append(all, c)
	}
	for i := range waiting {
		c := MustLogin(t, w.Transaction())
		Must(t, c.Send(Query(Sleepy(fmt.Sprintf("w%d", i), 10*time.Minute))))
		all = append(all, c)
	}
	w.Waiting(waiting)
	w.Each(len(all), func(i int) error {
		sent := make(chan error, 1)
		go func() { sent <- all[i].Cancel(w.Pooler.Addr) }()
		got, err := all[i].Answers(1)
		// One that waited may have been given a connection that came free, and been cancelled there.
		if err != nil || got != "E[57014] Z[I]" && got != fmt.Sprintf("N[w%d] E[57014] Z[I]", i-running) {
			return fmt.Errorf("%s, %w", got, err)
		}
		return <-sent
	})
	t.Logf("cancels: %s", w.outcomes())
	for _, c := range all {
		c.Terminate()
	}
	w.AtRest()
	w.PoolsAtRest()
	w.Whole(w.Transaction(), running)
}

// The server's cancel port hangs: the backend that the cancel was for is out until cancel_ack_timeout, and then replaced.
// Nobody else notices.
func TestTimedHangingCancelPort(t *testing.T) {
	const size, ack = 5, 3 * time.Second
	w := newWired(t, "18", fmt.Sprintf("default_pool_size = %d", size), fmt.Sprintf("cancel_ack_timeout = %q", ack))
	w.Pooler.Tolerate("cancel request failed")
	w.Whole(w.Transaction(), size)
	before := w.PIDs()
	defer startLoad(t, w.Transaction(), 4*size)()

	w.treat(relay.Treatment{Fate: relay.Hang})
	c := MustLogin(t, w.Transaction())
	release := w.Hold()
	Must(t, c.Blocked("not cancelled"))
	closed := make(chan struct{})
	began := time.Now()
	go func() {
		defer close(closed)
		c.Cancel(w.Pooler.Addr) //nolint:errcheck // its time tells
	}()
	Await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	release()
	Must(t, c.Expect("C[DO] Z[I]")) // its answer does not wait for the lease
	Must(t, c.Hold(Conversation{{Script(Query("SELECT 'another backend'")), "T D[another backend] C[SELECT 1] Z[I]"}}))
	w.Whole(w.Transaction(), size-1)
	Same(t, "backends that are being cancelled", w.beingCanceled(), 1)
	<-closed
	Lasted(t, "the cancel connection was closed", began, ack-100*time.Millisecond)
	w.Eventually(size, "true")
	Await(t, "no backend is being cancelled", func() bool { return w.beingCanceled() == 0 })
	w.counted("timed_out 1")
	w.treat(relay.Treatment{})
	w.Whole(w.Transaction(), size)
	if kept := Shared(before, w.PIDs()); kept != size-1 {
		t.Errorf("%d of %d backends were kept, want %d", kept, size, size-1)
	}
}

// beingCanceled is sv_being_canceled of all pools.
func (w *wired) beingCanceled() (n int) {
	w.T.Helper()
	for _, row := range w.Rows("SHOW POOLS") {
		n += Atoi(w.T, row["sv_being_canceled"])
	}
	return n
}

// startLoad has clients do the same short thing over and over until the test stops them.
func startLoad(t *testing.T, at Place, clients int) (stop func()) {
	t.Helper()
	end := make(chan struct{})
	var ended sync.WaitGroup
	for range clients {
		c := MustLogin(t, at)
		ended.Go(func() {
			for {
				select {
				case <-end:
					return
				default:
				}
				if got, err := c.Exchange(1, Query("SELECT pg_sleep(0.02)")); err != nil || got != "T D[] C[SELECT 1] Z[I]" {
					t.Errorf("load: %s, %v", got, err)
					return
				}
			}
		})
	}
	return func() { close(end); ended.Wait() }
}
