package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/try"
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
			w.pooler.Tolerate("cancel request failed")
			w.treat(o.treat)
			before := o.holder(t, w)
			next := mustLogin(t, w.transaction())
			should(t, next.hold(conversation{{script(query("SELECT 'next', pg_sleep(0.3)")), "T D[next|] C[SELECT 1] Z[I]"}}))
			if kept := w.pids() == before; kept != o.kept {
				t.Errorf("the backend was kept: %t", kept)
			}
			next.close()
			w.poolsAtRest()
		})
	}
}

// holder cancels a statement in a transaction: whatever becomes of the cancel, its client keeps the backend to the end. It
// returns which backend that was.
func (o outcome) holder(t *testing.T, w *wired) (pid string) {
	t.Helper()
	c := mustLogin(t, w.transaction())
	defer c.close()
	must(t, c.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}))
	pid = w.pids()
	release := w.hold()
	must(t, c.blocked("uncertain"))
	if o.refuse {
		w.wire.Lead(freeAddr(t)) // nobody is there
		w.wire.Down()
	}
	pass := func() {}
	if o.overdue {
		pass = w.keepCancels()
	}
	err := c.cancel(w.pooler.addr)
	pass()
	must(t, err)
	if o.hit {
		must(t, c.expect("E[57014] Z[E]"))
	} else {
		release()
		must(t, c.expect("C[DO] Z[T]"))
	}
	w.counted(o.counts)
	same(t, "the backend under its client", w.pids(), pid)
	if o.refuse {
		w.wire.Lead(w.node.Addr())
		await(t, "the relay listens", w.wire.Listens)
	}
	must(t, c.hold(conversation{{script(query("ROLLBACK")), "C[ROLLBACK] Z[I]"}}))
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
			cl, next := mustLogin(t, w.transaction()), mustLogin(t, w.transaction())
			release := w.hold()
			must(t, cl.blocked("short"))
			var canceller sync.WaitGroup
			defer canceller.Wait()
			defer pass()
			if c.canceller {
				must(t, cancelAndGo(w.pooler.addr, cl))
			} else {
				canceller.Go(func() { cl.cancel(w.pooler.addr) }) //nolint:errcheck // checked elsewhere
			}
			await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
			if c.owner {
				cl.Reset()
			}
			release()
			if !c.owner {
				must(t, cl.expect("C[DO] Z[I]"))
			}
			w.nextWaits(next, pass)
			same(t, "backends", w.value("SELECT count(*)::text FROM pg_stat_activity WHERE datname = current_database() AND usename <> 'postgres' AND "+isNoReader), "1")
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
	cl, next := mustLogin(t, w.transaction()), mustLogin(t, w.transaction())
	w.hold()
	must(t, cl.blocked("dies"))
	canceller := make(chan error, 1)
	go func() { canceller <- cl.cancel(w.pooler.addr) }()
	await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	w.value("SELECT pg_terminate_backend(" + w.pids() + ")::text")
	must(t, cl.expect("E[08007] EOF"))
	must(t, next.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}))
	must(t, next.send(query("SELECT 'next', pg_sleep(0.3)")))
	pass()
	must(t, <-canceller)
	should(t, next.expect("T D[next|] C[SELECT 1] Z[T]"))
	should(t, next.hold(conversation{{script(query("COMMIT")), "C[COMMIT] Z[I]"}}))
	next.close()
	w.counted("delivered 1")
	w.poolsAtRest()
}

// cancelAndGo sends a CancelRequest and closes its connection at once.
func cancelAndGo(addr string, c *raw) (err error) {
	defer try.Catch(&err)
	nc := try.Get(dial(addr))
	defer nc.Socket.Close()
	p := try.Get((&pgproto3.CancelRequest{ProcessID: c.PID, SecretKey: c.Secret}).Encode(nil))
	return nc.write(p)
}

// Cancels stack: the backend waits for the last of them, and more than it takes are dropped.
func TestCancelsStack(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1", `cancel_ack_timeout = "1m"`)
	pass, release := w.keepCancels(), w.hold()
	cl, next := mustLogin(t, w.transaction()), mustLogin(t, w.transaction())
	must(t, cl.blocked("many"))
	const cancels, most = 10, 4
	var cancellers sync.WaitGroup
	defer cancellers.Wait()
	defer pass()
	for range cancels {
		cancellers.Go(func() { should(t, cl.cancel(w.pooler.addr)) })
	}
	w.counted(fmt.Sprintf("dropped %d", cancels-most))
	await(t, "the others leave", func() bool { return w.wire.Seen.Load() == most })
	release()
	must(t, cl.expect("C[DO] Z[I]"))
	w.nextWaits(next, pass)
	w.counted(fmt.Sprintf("delivered %d, dropped %d", most, cancels-most))
}

// A late cancel hits our question about the session. We ask again: the idle client would otherwise keep the only backend.
func TestLateCancelPinsNobody(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1", `cancel_ack_timeout = "1m"`, catalogStaysKnown)
	pass, release := w.keepCancels(), w.hold()
	defer pass()
	cl, next := mustLogin(t, w.transaction()), mustLogin(t, w.transaction())
	w.knowsCatalog(next)
	locker := w.admin()
	_, err := locker.Exec(t.Context(), "BEGIN; LOCK pg_catalog.pg_depend") // the question reads it
	must(t, err)
	must(t, cl.blocked("late"))
	must(t, cancelAndGo(w.pooler.addr, cl))
	await(t, "the cancel leaves", func() bool { return w.wire.Seen.Load() > 0 })
	release()
	must(t, cl.expect("C[DO] Z[I]"))
	w.eventually(1, "wait_event = 'relation'")
	pass()
	w.counted("delivered 1")
	must(t, locker.Close(t.Context()))
	should(t, next.hold(conversation{{script(query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}))
}

// keepCancels has the network keep cancel requests until it is told to pass them on.
func (w *wired) keepCancels() (pass func()) {
	gate := make(chan struct{})
	w.wire.Treat(func() relay.Treatment { <-gate; return relay.Treatment{} })
	return sync.OnceFunc(func() { close(gate) })
}

// nextWaits checks that a client waits for the only backend until the cancels that are on their way to it have passed, and that none hits its
// statement.
func (w *wired) nextWaits(next *raw, pass func()) {
	w.t.Helper()
	must(w.t, next.send(query("SELECT 'next', pg_sleep(0.3)")))
	w.waiting(1)
	pass()
	should(w.t, next.expect("T D[next|] C[SELECT 1] Z[I]"))
}
