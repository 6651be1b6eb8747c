package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/soak/rig/relay"
)

// The pool is full, 60 clients run and 40 wait. All are cancelled at once, and all are released (field case 2.02).
func TestCancelReleasesAll(t *testing.T) {
	// Not parallel: its load would hold up the relays of the fleet tests.
	const running, waiting = 60, 40
	w := newWired(t, "18", fmt.Sprintf("default_pool_size = %d", running))
	var all []*raw
	for i := range running {
		c := mustLogin(t, w.transaction())
		must(t, c.begun(fmt.Sprintf("r%d", i), 10*time.Minute))
		all = append(all, c)
	}
	for i := range waiting {
		c := mustLogin(t, w.transaction())
		must(t, c.send(query(sleepy(fmt.Sprintf("w%d", i), 10*time.Minute))))
		all = append(all, c)
	}
	w.waiting(waiting)
	w.each(len(all), func(i int) error {
		sent := make(chan error, 1)
		go func() { sent <- all[i].cancel(w.pooler.addr) }()
		got, err := all[i].answers(1)
		// One that waited may have been given a connection that came free, and been cancelled there.
		if err != nil || got != "E[57014] Z[I]" && got != fmt.Sprintf("N[w%d] E[57014] Z[I]", i-running) {
			return fmt.Errorf("%s, %w", got, err)
		}
		return <-sent
	})
	t.Logf("cancels: %s", w.outcomes())
	for _, c := range all {
		c.close()
	}
	w.atRest()
	w.poolsAtRest()
	w.whole(w.transaction(), running)
}

// The server's cancel port hangs: the backend that the cancel was for is out until cancel_ack_timeout, and then replaced.
// Nobody else notices.
func TestTimedHangingCancelPort(t *testing.T) {
	const size, ack = 5, 3 * time.Second
	w := newWired(t, "18", fmt.Sprintf("default_pool_size = %d", size), fmt.Sprintf("cancel_ack_timeout = %q", ack))
	w.pooler.Tolerate("cancel request failed")
	w.whole(w.transaction(), size)
	before := w.pids()
	defer startLoad(t, w.transaction(), 4*size)()

	w.treat(relay.Treatment{Fate: relay.Hang})
	c := mustLogin(t, w.transaction())
	release := w.hold()
	must(t, c.blocked("not cancelled"))
	closed := make(chan struct{})
	began := time.Now()
	go func() {
		defer close(closed)
		c.cancel(w.pooler.addr) //nolint:errcheck // its time tells
	}()
	await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	release()
	must(t, c.expect("C[DO] Z[I]")) // its answer does not wait for the lease
	must(t, c.hold(conversation{{script(query("SELECT 'another backend'")), "T D[another backend] C[SELECT 1] Z[I]"}}))
	w.whole(w.transaction(), size-1)
	same(t, "backends that are being cancelled", w.beingCanceled(), 1)
	<-closed
	lasted(t, "the cancel connection was closed", began, ack-100*time.Millisecond)
	w.eventually(size, "true")
	await(t, "no backend is being cancelled", func() bool { return w.beingCanceled() == 0 })
	w.counted("timed_out 1")
	w.treat(relay.Treatment{})
	w.whole(w.transaction(), size)
	if kept := shared(before, w.pids()); kept != size-1 {
		t.Errorf("%d of %d backends were kept, want %d", kept, size, size-1)
	}
}

// shared is how many words two lists have in common.
func shared(a, b string) (n int) {
	for word := range strings.FieldsSeq(a) {
		if strings.Contains(" "+b+" ", " "+word+" ") {
			n++
		}
	}
	return n
}

// beingCanceled is sv_being_canceled of all pools.
func (w *wired) beingCanceled() (n int) {
	w.t.Helper()
	for _, row := range w.rows("SHOW POOLS") {
		n += atoi(w.t, row["sv_being_canceled"])
	}
	return n
}

// startLoad has clients do the same short thing over and over until the test stops them.
func startLoad(t *testing.T, at place, clients int) (stop func()) {
	t.Helper()
	end := make(chan struct{})
	var ended sync.WaitGroup
	for range clients {
		c := mustLogin(t, at)
		ended.Go(func() {
			for {
				select {
				case <-end:
					return
				default:
				}
				if got, err := c.exchange(1, query("SELECT pg_sleep(0.02)")); err != nil || got != "T D[] C[SELECT 1] Z[I]" {
					t.Errorf("load: %s, %v", got, err)
					return
				}
			}
		})
	}
	return func() { close(end); ended.Wait() }
}
