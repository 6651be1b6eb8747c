package e2e

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/try"
)

// A client that vanishes in the middle of a query: the query ends on the server at once, and its connection is
// used again. Without cancel_on_disconnect it runs on.
func TestCancelOnDisconnect(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"transaction", "session"} {
		for _, d := range departures[1:] { // not Terminate: what was sent before it is carried out
			t.Run(mode+"/"+d.name, func(t *testing.T) {
				t.Parallel()
				w := newWired(t, "18", "default_pool_size = 1")
				next := mustLogin(t, w.mode(mode))
				for _, wrap := range []conversation{nil, {{script(query("BEGIN")), "C[BEGIN] Z[T]"}}} {
					c := mustLogin(t, w.mode(mode))
					must(t, c.hold(wrap))
					must(t, c.begun("vanishes", time.Minute))
					before := w.pids()
					d.go_(c)
					w.atRest()
					c.Socket.Close()
					if mode == "transaction" {
						should(t, next.hold(conversation{{script(query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}))
					}
					same(t, "the backends", w.pids(), before)
				}
				// Fencepost cancels again if a statement has not ended after 100 ms, so there may be more than two cancels.
				await(t, "every cancel is counted as delivered", func() bool {
					return w.outcomes() == fmt.Sprintf("delivered %d", w.wire.Seen.Load())
				})
			})
		}
	}
	t.Run("off", func(t *testing.T) {
		t.Parallel()
		w := newWired(t, "18", "default_pool_size = 1", "cancel_on_disconnect = false")
		w.sql("CREATE TABLE done (n int)", "GRANT ALL ON done TO PUBLIC")
		c := mustLogin(t, w.transaction())
		release := w.hold()
		must(t, c.send(query("SELECT pg_advisory_xact_lock_shared(1); INSERT INTO done VALUES (1)")))
		w.eventually(1, "wait_event = 'advisory'")
		c.Reset()
		await(t, "Fencepost has seen the client go", func() bool {
			return !slices.ContainsFunc(w.rows("SHOW CLIENTS"), func(r product.Row) bool { return r["database"] == "transaction" })
		})
		release()
		w.atRest()
		check(t, "rows", w.value("SELECT count(*)::text FROM done"), nil, "1")
		w.counted("")
	})
}

// A drain waits for a cancel that is on its way: the statement of a client that is gone does not run on for ever.
func TestDrainWaitsForCancels(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1")
	w.treat(relay.Treatment{Wait: time.Second})
	c := mustLogin(t, w.transaction())
	must(t, c.begun("runs on", time.Minute))
	c.Reset()
	await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	must(t, w.pooler.Signal(syscall.SIGTERM))
	await(t, "Fencepost ends", func() bool { return !w.pooler.Running() })
	if w.wire.Sent.Load() == 0 { // a server that is slow to obey gets a second cancel
		t.Error("Fencepost ended before its cancel had reached the server")
	}
	w.eventually(0, "state = 'active'")
}

// RECONNECT and RELOAD leave a cancel that is on its way its effect.
func TestReloadLeavesCancels(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"RECONNECT", "RELOAD"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			w := newWired(t, "18", "default_pool_size = 2")
			w.treat(relay.Treatment{Wait: 500 * time.Millisecond})
			c := mustLogin(t, w.transaction())
			must(t, c.begun("reloaded", time.Minute))
			done := make(chan error, 1)
			go func() { done <- c.cancel(w.pooler.addr) }()
			await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
			reload := make(chan struct{})
			go func() { // RECONNECT answers when the old connections are gone
				defer close(reload)
				w.command(command)
			}()
			should(t, c.expect("E[57014] Z[I]"))
			should(t, <-done)
			<-reload
			should(t, c.hold(conversation{{script(query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}))
		})
	}
}

// A client that goes while its cancel is on the way through Fencepost: the canceller's connection is closed all the same,
// at the latest when the lease is over.
func TestCancelMeetsGoodbye(t *testing.T) {
	t.Parallel()
	rounds := 20 // each one makes the server start up to four processes
	if full {
		rounds = 60
	}
	for _, loops := range []int{1, 2} {
		t.Run(fmt.Sprintf("%d event loops", loops), func(t *testing.T) {
			t.Parallel()
			w := newWired(t, "18", "default_pool_size = 8", fmt.Sprintf("event_loops = %d", loops))
			w.each(8, func(i int) error {
				for round := range rounds {
					c := try.Get(w.transaction().login())
					try.To(c.begun("meets", time.Minute))
					done := make(chan error, 3)
					for range cap(done) {
						go func() { done <- c.cancel(w.pooler.addr) }()
					}
					departures[1+round%2].go_(c)
					for range cap(done) {
						if err := <-done; err != nil {
							return fmt.Errorf("round %d: %w", round, err)
						}
					}
					c.Socket.Close()
				}
				return nil
			})
			w.atRest()
			w.poolsAtRest()
		})
	}
}
