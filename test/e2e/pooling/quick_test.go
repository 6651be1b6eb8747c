package pooling

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

const (
	lockedUpdate = "UPDATE hot SET n = n + 1"
	otherRead    = "SELECT n FROM calm"
)

// congested is a pool of two whose clients wait for a row lock inside their transactions. Two more have sent their BEGIN.
type congested struct {
	*Group
	blocker          *Raw
	holders, waiters []*Raw
}

func newCongested(t *testing.T, f Front, before ...string) *congested {
	f.Lines = append(f.Lines, "default_pool_size = 2", "event_loops = 2")
	g := &congested{Group: StartGroup(t, f)}
	g.SQL("CREATE TABLE hot AS SELECT 0 AS n", "CREATE TABLE calm AS SELECT 7 AS n", "GRANT ALL ON hot, calm TO PUBLIC")
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Pooler = StartPooler(t, g.Settings)
	g.blocker = MustLogin(t, g.Direct())
	g.blocker.Does(t, "BEGIN", lockedUpdate)
	for range 2 {
		g.waiters = append(g.waiters, MustLogin(t, g.Transaction()))
		c := MustLogin(t, g.Transaction())
		g.holders = append(g.holders, c)
	}
	for _, c := range g.holders {
		c.Does(t, append([]string{"BEGIN"}, before...)...)
		Must(t, c.Send(Query(lockedUpdate)))
	}
	for _, c := range g.waiters {
		Must(t, c.Send(Query("BEGIN")))
	}
	g.poolShows(t, "cl_waiting", "2")
	return g
}

func (g *congested) poolShows(t *testing.T, column, value string) {
	t.Helper()
	Await(t, fmt.Sprintf("SHOW POOLS has %s = %s", column, value), func() bool {
		return slices.ContainsFunc(g.Rows("SHOW POOLS"), func(row product.Row) bool { return row["database"] == "transaction" && row[column] == value })
	})
}

// turnOn sets quick_pool_size in the middle of the incident. The waiting clients then send their first statement, which has to wait.
func (g *congested) turnOn(t *testing.T, first string) {
	t.Helper()
	g.Set("quick_pool_size = 2")
	for _, c := range g.waiters {
		Must(t, c.Expect("C[BEGIN] Z[T]"))
		Must(t, c.Send(Query(first)))
	}
	g.poolShows(t, "cl_waiting", "2")
}

func (g *congested) quickClientsPass(t *testing.T) {
	t.Helper()
	for range 2 { // They are on different event loops.
		c := MustLogin(t, g.Transaction())
		c.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
		c.Asks(t, otherRead, "7")
		c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
		c.Says(t, "1 Z[I]", Parse("s", otherRead+" LIMIT 1"), Sync)
		c.Says(t, "2 D[7] C[SELECT 1] Z[I]", Bind("", "s"), Execute("", 0), Sync)
	}
}

func TestQuickTransactionsPassALock(t *testing.T) {
	t.Parallel()
	const first = "SELECT count(*) FROM hot"
	g := newCongested(t, Front{}, first)
	Await(t, "the page suggests the setting", func() bool {
		page, _ := g.Pooler.Get(t.Context(), "/")
		return strings.Contains(page, "SET quick_pool_size = 2;")
	})
	g.turnOn(t, first)
	g.quickClientsPass(t)

	g.poolShows(t, "congested", "1")
	for _, row := range g.Rows("SHOW WAITERS") {
		Same(t, "a client of the blocked kind counts as quick", row["quick"], "0")
	}
	Same(t, "clients that still wait", len(g.Rows("SHOW WAITERS")), 2)
	metrics, _ := g.Pooler.Get(t.Context(), "/metrics")
	labels := fmt.Sprintf(`{database="transaction",user=%q} `, AnyUser)
	Mentions(t, "the metrics", metrics, "fencepost_pool_congested"+labels+"1")
	for _, name := range []string{"quick_servers", "quick_assignments_total"} {
		if line := "fencepost_pool_" + name + labels; !strings.Contains(metrics, line) || strings.Contains(metrics, line+"0") {
			t.Errorf("%s is missing or 0", line)
		}
	}

	g.blocker.Does(t, "ROLLBACK")
	for _, c := range g.waiters {
		Must(t, c.Send(Query(lockedUpdate), Query("ROLLBACK")))
	}
	for _, c := range g.holders {
		Must(t, c.Send(Query("COMMIT")))
	}
	for _, c := range g.holders {
		Must(t, c.Expect("C[UPDATE 1] Z[T] C[COMMIT] Z[I]"))
	}
	for _, c := range g.waiters {
		Must(t, c.Expect("T D[1] C[SELECT 1] Z[T] C[UPDATE 1] Z[T] C[ROLLBACK] Z[I]"))
	}
	g.blocker.Asks(t, "SELECT n FROM hot", "2")
	g.poolShows(t, "congested", "0")
}

func TestQuickTransactionsWithoutTrackQueries(t *testing.T) {
	t.Parallel()
	g := newCongested(t, Front{Lines: []string{"track_queries = false"}})
	g.turnOn(t, lockedUpdate)
	g.quickClientsPass(t)
	Same(t, "clients that still wait", len(g.Rows("SHOW WAITERS")), 2)
}

// The extra connections follow the primary like all others, and the clients that had no connection lose nothing.
func TestQuickTransactionsThroughAFailover(t *testing.T) {
	t.Parallel()
	g := newCongested(t, Front{Standbys: 1})
	g.turnOn(t, lockedUpdate)
	g.quickClientsPass(t)
	Must(t, g.Node.Kill())
	g.Promote(g.Nodes[1])

	for _, c := range g.waiters {
		Must(t, c.Send(Query("SELECT pg_is_in_recovery()")))
	}
	g.Elects(g.Node, "healthy")
	Await(t, "one waiter has the row, and the other waits for it", func() bool { return g.Backends("wait_event_type = 'Lock'") == 1 })
	g.quickClientsPass(t)
	for _, row := range g.Rows("SHOW SERVERS") {
		if isConnected := row["state"] != "new"; isConnected {
			Same(t, "a connection's server", row["addr"]+":"+row["port"], g.Node.Addr())
		}
	}
	for _, c := range g.waiters {
		Must(t, c.Send(Query("COMMIT")))
	}
	for _, c := range g.waiters {
		Must(t, c.Expect("C[UPDATE 1] Z[T] T D[f] C[SELECT 1] Z[T] C[COMMIT] Z[I]"))
	}
}

// If the pool took the blocked transaction for the one before it, the next of its kind would be tried, and would keep all others out.
func TestHoldersLaterTransactionIsKnown(t *testing.T) {
	t.Parallel()
	const earlier = "SELECT count(*) FROM calm"
	blocked := Query(lockedUpdate)
	open := Script(Query("BEGIN; " + earlier))
	for name, c := range map[string]struct{ before, then []pgproto3.FrontendMessage }{
		"kept for lastval": {Script(Query("SELECT nextval('s')")), Script(Query("BEGIN"), blocked)},
		"pinned":           {Script(Query("CREATE TEMP TABLE mine ()")), Script(blocked)},
		"long statement":   {Script(Parse("", earlier+strings.Repeat(" ", 9<<20)), Sync), Script(blocked)},
		"pipeline":         {open, Script(Query("COMMIT"), Query(earlier), blocked)},
		"chain":            {open, Script(Query("COMMIT AND CHAIN"), blocked)},
		"one Query":        {open, Script(Query("COMMIT; BEGIN; " + lockedUpdate))},
	} {
		for _, isCongested := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", congested before: ", isCongested), func(t *testing.T) {
				t.Parallel()
				l := NewLab(t, "18", "default_pool_size = 1", "quick_pool_size = 2", `lastval_wait = "10s"`, patientQueue)
				l.SQL("CREATE TABLE hot AS SELECT 0 AS n", "CREATE TABLE calm AS SELECT 7 AS n", "CREATE SEQUENCE s", "GRANT ALL ON hot, calm, s TO PUBLIC")
				MustLogin(t, l.Direct()).Does(t, "BEGIN", lockedUpdate)
				holder, waiter, fast := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
				_, err := holder.Exchange(1, c.before...)
				Must(t, err)
				if isCongested {
					fast.Asks(t, otherRead, "7")
				}
				Must(t, holder.Send(c.then...))
				l.Eventually(1, "wait_event_type = 'Lock'")
				Must(t, waiter.Send(blocked))
				l.Waiting(1)
				fast.Asks(t, otherRead+" LIMIT 1", "7")
				fast.Asks(t, earlier, "1")
				Same(t, "blocked connections", l.Backends("wait_event_type = 'Lock'"), 1)
			})
		}
	}
}

func TestBeginWithModesOvertakes(t *testing.T) {
	t.Parallel()
	g := newCongested(t, Front{})
	g.turnOn(t, lockedUpdate)
	const modes = "SELECT current_setting('transaction_isolation'), current_setting('transaction_read_only'), current_setting('transaction_deferrable')"
	c := comparedClient{MustLogin(t, g.Direct()), MustLogin(t, g.Transaction())}
	for _, begin := range []string{
		"BEGIN READ WRITE",
		"BEGIN ISOLATION LEVEL SERIALIZABLE READ WRITE",
		"begin isolation level read uncommitted not deferrable",
		"BEGIN TRANSACTION ISOLATION LEVEL READ COMMITTED;",
		"START TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY, DEFERRABLE",
	} {
		for _, request := range [][]pgproto3.FrontendMessage{Script(Query(begin)), Script(Run(begin), Sync)} {
			c.sends(t, request, Script(Query(modes)), Script(Query("COMMIT")))
		}
	}
}

// Pools send these when they open a connection, or take one back.
func TestRequestsWithoutAStatementOvertake(t *testing.T) {
	t.Parallel()
	g := newCongested(t, Front{})
	g.turnOn(t, lockedUpdate)
	c := comparedClient{MustLogin(t, g.Direct()), MustLogin(t, g.Transaction(), "options", "-c work_mem=77")}
	c.sends(t,
		Script(Query("SET default_transaction_isolation TO DEFAULT")),
		Script(Run("SET extra_float_digits = 3"), Sync),
		Script(Query("ROLLBACK")),
		Script(Parse("b", "BEGIN"), Sync),
	)
}

// A client that has overtaken with nextval() keeps its extra connection for lastval(), but not for a statement that a lock blocks.
func TestExtraConnectionIsKeptOnlyForLastval(t *testing.T) {
	t.Parallel()
	g := newCongested(t, Front{Lines: []string{`lastval_wait = "10s"`}})
	g.SQL("CREATE SEQUENCE s", "GRANT ALL ON s TO PUBLIC")
	g.turnOn(t, lockedUpdate)
	for i := range 2 {
		slow := MustLogin(t, g.Transaction())
		slow.Does(t, "SELECT nextval('s')")
		Must(t, slow.Send(Query("BEGIN"), Query(lockedUpdate)))
		g.Waiting(3 + i)
	}
	g.quickClientsPass(t)
	c := MustLogin(t, g.Transaction())
	c.Asks(t, "SELECT nextval('s')", "3")
	c.Asks(t, "SELECT lastval()", "3")
}
