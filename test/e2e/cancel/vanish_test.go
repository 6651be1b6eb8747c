package cancel

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// A client that vanishes in the middle of a query: the query ends on the server at once, and its connection is
// used again. Without cancel_on_disconnect it runs on.
func TestCancelOnDisconnect(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"transaction", "session"} {
		for _, d := range Departures[1:] { // not Terminate: what was sent before it is carried out
			t.Run(mode+"/"+d.Name, func(t *testing.T) {
				t.Parallel()
				w := newWired(t, "18", "default_pool_size = 1")
				next := MustLogin(t, w.Mode(mode))
				for _, wrap := range []Conversation{nil, {{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}} {
					c := MustLogin(t, w.Mode(mode))
					Must(t, c.Hold(wrap))
					Must(t, c.Begun("vanishes", time.Minute))
					before := w.PIDs()
					d.Go(c)
					w.AtRest()
					c.Socket.Close()
					if mode == "transaction" {
						Should(t, next.Hold(Conversation{{Script(Query("SELECT 1")), "T D[1] C[SELECT 1] Z[I]"}}))
					}
					Same(t, "the backends", w.PIDs(), before)
				}
				// Fencepost cancels again if a statement has not ended after 100 ms, so there may be more than two cancels.
				Await(t, "every cancel is counted as delivered", func() bool {
					return w.outcomes() == fmt.Sprintf("delivered %d", w.wire.Seen.Load())
				})
			})
		}
	}
	t.Run("off", func(t *testing.T) {
		t.Parallel()
		w := newWired(t, "18", "default_pool_size = 1", "cancel_on_disconnect = false")
		w.SQL("CREATE TABLE done (n int)", "GRANT ALL ON done TO PUBLIC")
		c := MustLogin(t, w.Transaction())
		release := w.Hold()
		Must(t, c.Send(Query("SELECT pg_advisory_xact_lock_shared(1); INSERT INTO done VALUES (1)")))
		w.Eventually(1, "wait_event = 'advisory'")
		c.Reset()
		Await(t, "Fencepost has seen the client go", func() bool {
			return !slices.ContainsFunc(w.Rows("SHOW CLIENTS"), func(r product.Row) bool { return r["database"] == "transaction" })
		})
		release()
		w.AtRest()
		Check(t, "rows", w.Value("SELECT count(*)::text FROM done"), nil, "1")
		w.counted("")
	})
}

// A drain waits for a cancel that is on its way: the statement of a client that is gone does not run on for ever.
func TestDrainWaitsForCancels(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1")
	w.treat(relay.Treatment{Wait: time.Second})
	c := MustLogin(t, w.Transaction())
	Must(t, c.Begun("runs on", time.Minute))
	c.Reset()
	Await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	Must(t, w.Pooler.Signal(syscall.SIGTERM))
	Await(t, "Fencepost ends", func() bool { return !w.Pooler.Running() })
	if w.wire.Sent.Load() == 0 { // a server that is slow to obey gets a second cancel
		t.Error("Fencepost ended before its cancel had reached the server")
	}
	w.Eventually(0, "state = 'active'")
}

// RECONNECT and RELOAD leave a cancel that is on its way its effect.
func TestReloadLeavesCancels(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"RECONNECT", "RELOAD"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			w := newWired(t, "18", "default_pool_size = 2")
			w.treat(relay.Treatment{Wait: 500 * time.Millisecond})
			c := MustLogin(t, w.Transaction())
			Must(t, c.Begun("reloaded", time.Minute))
			done := make(chan error, 1)
			go func() { done <- c.Cancel(w.Pooler.Addr) }()
			Await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
			reload := make(chan struct{})
			go func() { // RECONNECT answers when the old connections are gone
				defer close(reload)
				w.Command(command)
			}()
			Should(t, c.Expect("E[57014] Z[I]"))
			Should(t, <-done)
			<-reload
			Should(t, c.Hold(Conversation{{Script(Query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}))
		})
	}
}

// A client that goes while its cancel is on the way through Fencepost: the canceller's connection is closed all the same,
// at the latest when the lease is over.
func TestCancelMeetsGoodbye(t *testing.T) {
	t.Parallel()
	rounds := 20 // each one makes the server start up to four processes
	if Full {
		rounds = 60
	}
	for _, loops := range []int{1, 2} {
		t.Run(fmt.Sprintf("%d event loops", loops), func(t *testing.T) {
			t.Parallel()
			w := newWired(t, "18", "default_pool_size = 8", fmt.Sprintf("event_loops = %d", loops))
			w.Each(8, func(i int) error {
				for round := range rounds {
					c := try.Get(w.Transaction().Login())
					try.To(c.Begun("meets", time.Minute))
					done := make(chan error, 3)
					for range cap(done) {
						go func() { done <- c.Cancel(w.Pooler.Addr) }()
					}
					Departures[1+round%2].Go(c)
					for range cap(done) {
						if err := <-done; err != nil {
							return fmt.Errorf("round %d: %w", round, err)
						}
					}
					c.Socket.Close()
				}
				return nil
			})
			w.AtRest()
			w.PoolsAtRest()
		})
	}
}
