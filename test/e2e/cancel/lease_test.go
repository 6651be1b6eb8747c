package cancel

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// outcome is a way for a cancel to end.
type outcome struct {
	name    string
	treat   relay.Treatment
	refuse  bool   // the server takes no connections when it is sent
	counts  string // as
	hit     bool   // the statement is cancelled
	kept    bool   // the backend is used again
	overdue bool   // the network keeps the cancel until Fencepost has given up on it
}

// How a cancel ends decides whether its backend is used again; each end is counted.
func TestCancelOutcomes(t *testing.T) {
	t.Parallel()
	for _, o := range []outcome{
		{name: "delivered", counts: "delivered 1", hit: true, kept: true},
		{name: "delivered late", treat: relay.Treatment{Wait: 200 * time.Millisecond}, counts: "delivered 1", hit: true, kept: true},
		{name: "refused", refuse: true, counts: "not_sent 1", kept: true},
		{name: "never answered", treat: relay.Treatment{Fate: relay.Mute}, counts: "timed_out 1", hit: true},
		{name: "lost", treat: relay.Treatment{Fate: relay.Hang}, counts: "timed_out 1"},
		{name: "after cancel_ack_timeout", overdue: true, counts: "timed_out 1", hit: true},
		{name: "reset, and passed on", treat: relay.Treatment{Fate: relay.Reset, Wait: 100 * time.Millisecond}, counts: "uncertain 1", hit: true},
	} {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			ack := "1m"
			if strings.HasPrefix(o.counts, "timed_out") {
				ack = "500ms"
			}
			w := newWired(t, "18", "default_pool_size = 1", fmt.Sprintf("cancel_ack_timeout = %q", ack))
			w.Pooler.Tolerate("cancel request failed")
			w.treat(o.treat)
			before := o.holder(t, w)
			next := MustLogin(t, w.Transaction())
			Should(t, next.Hold(Conversation{{Script(Query("SELECT 'next', pg_sleep(0.3)")), "T D[next|] C[SELECT 1] Z[I]"}}))
			if kept := w.PIDs() == before; kept != o.kept {
				t.Errorf("the backend was kept: %t", kept)
			}
			next.Terminate()
			w.PoolsAtRest()
		})
	}
}

// holder cancels a statement in a transaction: whatever becomes of the cancel, its client keeps the backend to the end. It
// returns which backend that was.
func (o outcome) holder(t *testing.T, w *wired) (pid string) {
	t.Helper()
	c := MustLogin(t, w.Transaction())
	defer c.Terminate()
	Must(t, c.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	pid = w.PIDs()
	release := w.Hold()
	Must(t, c.Blocked("uncertain"))
	if o.refuse {
		w.wire.Lead(FreeAddr(t)) // nobody is there
		w.wire.Down()
	}
	pass := func() {}
	if o.overdue {
		pass = w.keepCancels()
	}
	err := c.Cancel(w.Pooler.Addr)
	pass()
	Must(t, err)
	if o.hit {
		Must(t, c.Expect("E[57014] Z[E]"))
	} else {
		release()
		Must(t, c.Expect("C[DO] Z[T]"))
	}
	w.counted(o.counts)
	Same(t, "the backend under its client", w.PIDs(), pid)
	if o.refuse {
		w.wire.Lead(w.Node.Addr())
		Await(t, "the relay listens", w.wire.Listens)
	}
	Must(t, c.Hold(Conversation{{Script(Query("ROLLBACK")), "C[ROLLBACK] Z[I]"}}))
	return pid
}

// The lease outlives the canceller and the client: while a cancel is on its way the only backend is not given to the next
// client, whoever has gone meanwhile.
func TestLeaseOutlivesEverybody(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name             string
		canceller, owner bool // goes
	}{{"nobody goes", false, false}, {"the canceller goes", true, false}, {"the client goes", false, true}, {"both go", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWired(t, "18", "default_pool_size = 1", `cancel_ack_timeout = "1m"`)
			pass := w.keepCancels()
			cl, next := MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction())
			release := w.Hold()
			Must(t, cl.Blocked("short"))
			var canceller sync.WaitGroup
			defer canceller.Wait()
			defer pass()
			if c.canceller {
				Must(t, cancelAndGo(w.Pooler.Addr, cl))
			} else {
				canceller.Go(func() { cl.Cancel(w.Pooler.Addr) }) //nolint:errcheck // checked elsewhere
			}
			Await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
			if c.owner {
				cl.Reset()
			}
			release()
			if !c.owner {
				Must(t, cl.Expect("C[DO] Z[I]"))
			}
			w.nextWaits(next, pass)
			Same(t, "backends", w.Value("SELECT count(*)::text FROM pg_stat_activity WHERE datname = current_database() AND usename <> 'postgres' AND "+IsNoReader), "1")
		})
	}
}

// The backend dies while a cancel is on its way to it: who holds it hears of that, the next client has a new one at once, and the cancel, when
// it comes, hits nobody and lets its canceller go.
func TestCancelOutlivesItsBackend(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1", `cancel_ack_timeout = "1m"`)
	pass := w.keepCancels()
	defer pass()
	cl, next := MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction())
	w.Hold()
	Must(t, cl.Blocked("dies"))
	canceller := make(chan error, 1)
	go func() { canceller <- cl.Cancel(w.Pooler.Addr) }()
	Await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	w.Value("SELECT pg_terminate_backend(" + w.PIDs() + ")::text")
	Must(t, cl.Expect("E[08007] EOF"))
	Must(t, next.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	Must(t, next.Send(Query("SELECT 'next', pg_sleep(0.3)")))
	pass()
	Must(t, <-canceller)
	Should(t, next.Expect("T D[next|] C[SELECT 1] Z[T]"))
	Should(t, next.Hold(Conversation{{Script(Query("COMMIT")), "C[COMMIT] Z[I]"}}))
	next.Terminate()
	w.counted("delivered 1")
	w.PoolsAtRest()
}

// cancelAndGo sends a CancelRequest and closes its connection at once.
func cancelAndGo(addr string, c *Raw) (err error) {
	defer try.Catch(&err)
	nc := try.Get(Dial(addr))
	defer nc.Socket.Close()
	p := try.Get((&pgproto3.CancelRequest{ProcessID: c.PID, SecretKey: c.Secret}).Encode(nil))
	return nc.Write(p)
}

// Cancels stack: the backend waits for the last of them, and more than it takes are dropped.
func TestCancelsStack(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1", `cancel_ack_timeout = "1m"`)
	pass, release := w.keepCancels(), w.Hold()
	cl, next := MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction())
	Must(t, cl.Blocked("many"))
	const cancels, most = 10, 4
	var cancellers sync.WaitGroup
	defer cancellers.Wait()
	defer pass()
	for range cancels {
		cancellers.Go(func() { Should(t, cl.Cancel(w.Pooler.Addr)) })
	}
	w.counted(fmt.Sprintf("dropped %d", cancels-most))
	Await(t, "the others leave", func() bool { return w.wire.Seen.Load() == most })
	release()
	Must(t, cl.Expect("C[DO] Z[I]"))
	w.nextWaits(next, pass)
	w.counted(fmt.Sprintf("delivered %d, dropped %d", most, cancels-most))
}

// A late cancel hits our question about the session. We ask again: the idle client would otherwise keep the only backend.
func TestLateCancelPinsNobody(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1", `cancel_ack_timeout = "1m"`, CatalogStaysKnown)
	pass, release := w.keepCancels(), w.Hold()
	defer pass()
	cl, next := MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction())
	w.KnowsCatalog(next)
	locker := w.Admin()
	_, err := locker.Exec(t.Context(), "BEGIN; LOCK pg_catalog.pg_depend") // the question reads it
	Must(t, err)
	Must(t, cl.Blocked("late"))
	Must(t, cancelAndGo(w.Pooler.Addr, cl))
	Await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	release()
	Must(t, cl.Expect("C[DO] Z[I]"))
	w.Eventually(1, "wait_event = 'relation'")
	pass()
	w.counted("delivered 1")
	Must(t, locker.Close(t.Context()))
	Should(t, next.Hold(Conversation{{Script(Query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}))
}

// keepCancels has the network keep cancel requests until it is told to pass them on.
func (w *wired) keepCancels() (pass func()) {
	gate := make(chan struct{})
	w.wire.Treat(func() relay.Treatment { <-gate; return relay.Treatment{} })
	return sync.OnceFunc(func() { close(gate) })
}

// nextWaits checks that a client waits for the only backend until the cancels that are on their way to it have passed, and that none hits its
// statement.
func (w *wired) nextWaits(next *Raw, pass func()) {
	w.T.Helper()
	Must(w.T, next.Send(Query("SELECT 'next', pg_sleep(0.3)")))
	w.Waiting(1)
	pass()
	Should(w.T, next.Expect("T D[next|] C[SELECT 1] Z[I]"))
}
