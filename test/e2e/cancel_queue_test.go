package e2e

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// A cancel for a client that runs nothing does nothing: not now, not to what it runs next, not to others.
func TestCancelWhileIdle(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1")
	c, other := mustLogin(t, w.transaction()), mustLogin(t, w.transaction())
	const rounds = 50
	for range rounds {
		must(t, c.cancel(w.pooler.addr))
		for _, each := range []*raw{other, c} {
			must(t, each.hold(conversation{{script(query("SELECT pg_sleep(0.001)")), "T D[] C[SELECT 1] Z[I]"}}))
		}
	}
	must(t, c.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}))
	if err := c.cancel(w.pooler.addr); err != nil { // inside a transaction, between two statements
		t.Fatal(err)
	}
	must(t, c.hold(conversation{{script(query("SELECT pg_sleep(0.05)"), query("COMMIT")), "T D[] C[SELECT 1] Z[T] C[COMMIT] Z[I]"}}))
	same(t, "cancel requests that went to the server", w.wire.Seen.Load(), 0)
	w.counted(fmt.Sprintf("idle %d", rounds+1))
}

// A cancel for a client in the queue: 57014 at once, and neither its statement nor its place in the queue is left. A batch is
// skipped up to its Sync.
func TestCancelInTheQueue(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1")
	w.sql("CREATE TABLE queued (n int)", "GRANT ALL ON queued TO PUBLIC")
	holder := mustLogin(t, w.transaction())
	must(t, holder.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}}))
	var waiters []*raw
	for i := range 20 {
		c := mustLogin(t, w.transaction())
		const insert = "INSERT INTO queued VALUES (1)"
		must(t, c.send([][]pgproto3.FrontendMessage{script(query(insert)), script(run(insert), sync_), run(insert)}[i%3]...))
		waiters = append(waiters, c)
	}
	w.waiting(len(waiters))
	for i, c := range waiters {
		must(t, c.cancel(w.pooler.addr))
		must(t, c.expect([]string{"E[57014] Z[I]", "E[57014] Z[I]", "E[57014]"}[i%3]))
		if i%3 == 2 {
			c.says(t, "Z[I]", script(run("SELECT 2"), query("SELECT 3"), sync_)...)
		}
	}
	w.waiting(0)
	must(t, waiters[0].cancel(w.pooler.addr)) // who does not wait any more: it has nothing to do
	must(t, holder.hold(conversation{{script(query("COMMIT")), "C[COMMIT] Z[I]"}}))
	for _, c := range waiters {
		should(t, c.hold(conversation{{script(query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}))
	}
	check(t, "rows of cancelled statements", w.value("SELECT count(*)::text FROM queued"), nil, "0")
	same(t, "cancel requests that went to the server", w.wire.Seen.Load(), 0)
	w.counted(fmt.Sprintf("queue %d, idle 1", len(waiters)))
}
