package cancel

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// A cancel for a client that runs nothing does nothing: not now, not to what it runs next, not to others.
func TestCancelWhileIdle(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1")
	c, other := MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction())
	const rounds = 50
	for range rounds {
		Must(t, c.Cancel(w.Pooler.Addr))
		for _, each := range []*Raw{other, c} {
			Must(t, each.Hold(Conversation{{Script(Query("SELECT pg_sleep(0.001)")), "T D[] C[SELECT 1] Z[I]"}}))
		}
	}
	Must(t, c.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	if err := c.Cancel(w.Pooler.Addr); err != nil { // inside a transaction, between two statements
		t.Fatal(err)
	}
	Must(t, c.Hold(Conversation{{Script(Query("SELECT pg_sleep(0.05)"), Query("COMMIT")), "T D[] C[SELECT 1] Z[T] C[COMMIT] Z[I]"}}))
	Same(t, "cancel requests that went to the server", w.wire.Seen.Load(), 0)
	w.counted(fmt.Sprintf("idle %d", rounds+1))
}

// A cancel for a client in the queue: 57014 at once, and neither its statement nor its place in the queue is left. A batch is
// skipped up to its Sync.
func TestCancelInTheQueue(t *testing.T) {
	t.Parallel()
	w := newWired(t, "18", "default_pool_size = 1")
	w.SQL("CREATE TABLE queued (n int)", "GRANT ALL ON queued TO PUBLIC")
	holder := MustLogin(t, w.Transaction())
	Must(t, holder.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}}))
	var waiters []*Raw
	for i := range 20 {
		c := MustLogin(t, w.Transaction())
		const insert = "INSERT INTO queued VALUES (1)"
		Must(t, c.Send([][]pgproto3.FrontendMessage{Script(Query(insert)), Script(Run(insert), Sync), Run(insert)}[i%3]...))
		waiters = append(waiters, c)
	}
	w.Waiting(len(waiters))
	for i, c := range waiters {
		Must(t, c.Cancel(w.Pooler.Addr))
		Must(t, c.Expect([]string{"E[57014] Z[I]", "E[57014] Z[I]", "E[57014]"}[i%3]))
		if i%3 == 2 {
			c.Says(t, "Z[I]", Script(Run("SELECT 2"), Query("SELECT 3"), Sync)...)
		}
	}
	w.Waiting(0)
	Must(t, waiters[0].Cancel(w.Pooler.Addr)) // who does not wait any more: it has nothing to do
	Must(t, holder.Hold(Conversation{{Script(Query("COMMIT")), "C[COMMIT] Z[I]"}}))
	for _, c := range waiters {
		Should(t, c.Hold(Conversation{{Script(Query("SELECT 'next'")), "T D[next] C[SELECT 1] Z[I]"}}))
	}
	Check(t, "rows of cancelled statements", w.Value("SELECT count(*)::text FROM queued"), nil, "0")
	Same(t, "cancel requests that went to the server", w.wire.Seen.Load(), 0)
	w.counted(fmt.Sprintf("queue %d, idle 1", len(waiters)))
}
