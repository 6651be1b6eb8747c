package reads

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// A READ ONLY transaction on a standby gives the primary's answers. These tests share the servers of TestFreshReads.

const (
	beginReport    = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY /* fencepost: standby */"
	rowInBlock     = "T %s C[SELECT 1] Z[T]"
	idleInBlock    = "FROM pg_stat_activity WHERE state LIKE 'idle in transaction%'"
	endIdleInBlock = "SELECT pg_terminate_backend(pid) " + idleInBlock
)

// loseTransactions ends the standby's connections that are inside a transaction.
func (g *readers) loseTransactions(t *testing.T, standby *pgcluster.Node) {
	t.Helper()
	Must(t, standby.Exec(t.Context(), endIdleInBlock))
	Await(t, "the connections have ended", func() bool { return g.Holds(standby, "NOT EXISTS (SELECT "+idleInBlock+")") })
}

func statementsThatMove(t *testing.T, g *readers, _ *pgcluster.Node) {
	c, direct := MustLogin(t, g.Transaction()), MustLogin(t, g.Direct())
	c.Does(t, "CREATE SEQUENCE judged", "SELECT nextval('judged')")
	pid, err := direct.Query("SELECT pg_backend_pid()")
	Must(t, err)
	for sql, want := range map[string]string{
		"SELECT last_value FROM judged":                             "1",
		"SELECT pg_is_in_recovery()":                                "f",
		"SELECT pg_cancel_backend(" + pid + ")":                     "t",
		"TABLE scratch":                                             "7",
		"SELECT pg_try_advisory_xact_lock(1)":                       "t",
		"SELECT pg_export_snapshot() <> ''":                         "t",
		"SHOW test.server":                                          atPrimary,
		readCounter + " /* fencepost: primary */":                   atPrimary,
		"SAVEPOINT a; " + readCounter:                               atPrimary,
		"LOCK counter IN SHARE MODE; " + readCounter:                atPrimary,
		"SET work_mem = '5MB'; " + readCounter:                      atPrimary,
		"DECLARE c CURSOR FOR " + readCounter + "; FETCH c":         atPrimary,
		readCounter + "; COMMIT; BEGIN READ ONLY":                   atPrimary,
		"SELECT public.server(), set_config('a.b', 'c' || 1, true)": atPrimary,
	} {
		g.inBlock(t, c)
		c.Asks(t, sql, want)
		c.Says(t, "E[25006] Z[E]", Query("UPDATE counter SET n = n"))
		c.Says(t, "C[ROLLBACK] Z[I]", Query("COMMIT"))
	}

	// The primary knows that the transaction has run a query.
	for _, mode := range []string{"READ WRITE", "ISOLATION LEVEL REPEATABLE READ"} {
		g.inBlock(t, c)
		c.Says(t, "E[25001] Z[E]", Query("SET TRANSACTION "+mode))
		c.Does(t, "ROLLBACK")
	}

	for _, portal := range []string{"", "named"} {
		g.inBlock(t, c)
		c.Says(t, "1 2 D[1] s Z[T]", Parse("", "VALUES (1), (2)"), Bind(portal, ""), Execute(portal, 1), Sync)
		c.Says(t, "1 2 D[7] C[SELECT 1] Z[T]", Parse("", "TABLE scratch"), Bind("other", ""), Execute("other", 0), Sync)
		c.Says(t, "D[2] C[SELECT 1] Z[T]", Execute(portal, 0), Sync)
		c.Does(t, "COMMIT")
	}
}

func timeOfATransaction(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := MustLogin(t, g.Transaction())
	c.Does(t, "CREATE VIEW by_keyword AS SELECT current_timestamp; CREATE VIEW by_call AS SELECT now();"+
		"CREATE VIEW by_text AS SELECT 'now'::text::timestamptz; CREATE VIEW timeless AS SELECT current_user;"+
		"CREATE FUNCTION by_body() RETURNS timestamptz STABLE LANGUAGE plpgsql AS 'BEGIN RETURN current_timestamp(6); END'")
	for _, sql := range []string{"SELECT transaction_timestamp()", "SELECT current_timestamp", "SELECT timestamptz 'NOW'",
		"TABLE by_keyword", "TABLE by_call", "TABLE by_text", "SELECT by_body()"} {
		g.diverted(t, c, oneRow, Query(readCounter+" WHERE EXISTS ("+sql+")"))
		g.inBlock(t, c)
		began, err := c.Query(sql)
		Must(t, err)
		c.Asks(t, "SELECT now() FROM scratch", began)
		c.Does(t, "COMMIT")
	}
	g.inBlock(t, c)
	c.Says(t, "1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[T]", Script(Run(readCounter+" WHERE $1::date IS NOT NULL", "today"), Sync)...)
	c.Does(t, "COMMIT")
	g.diverted(t, c, "C[BEGIN] T %s C[SELECT 1] C[COMMIT] Z[I]", Query("BEGIN READ ONLY; "+readCounter+", timeless; COMMIT"))
}

// These are the statements of PostgREST.
func settingsThatMove(t *testing.T, g *readers, standby *pgcluster.Node) {
	const show = "SELECT concat_ws(' ', current_user, current_setting('request.jwt.claims'), current_setting('TimeZone'), current_setting('search_path'))"
	const local = "web_reader it's Asia/Tokyo api, public"
	c := MustLogin(t, g.Transaction(), "TimeZone", "Europe/Paris")
	user, err := c.Query("SELECT current_user")
	Must(t, err)
	g.SQL("CREATE ROLE web_reader", "GRANT web_reader TO "+user)
	c.Says(t, "1 Z[I]", Parse("set", "select set_config('search_path', $1, true), set_config($2, $3, true), set_config('role', $4, true)"), Sync)
	begin := func() {
		Await(t, "the standby has the settings", func() bool {
			c.Does(t, "ROLLBACK", "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY", "SET LOCAL TIME ZONE 'Asia/Tokyo'")
			_, err := c.Exchange(1, Bind("", "set", "api, public", "request.jwt.claims", "it's", "web_reader"), Execute("", 0), Sync)
			Must(t, err)
			c.Says(t, "3 1 Z[T]", CloseStatement("show"), Parse("show", show), Sync)
			at, err := c.Query(readCounter)
			Must(t, err)
			return at == atStandby
		})
		c.Settings()
	}
	commit := func() {
		t.Helper()
		Same(t, "parameters that were reported at the move", strings.Join(c.Settings(), " "), "")
		c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
		told := c.Settings()
		if !slices.Contains(told, "TimeZone=Europe/Paris") {
			t.Errorf("after its transaction the client was told %v", told)
		}
		c.Asks(t, "SELECT current_user || current_setting('TimeZone') FROM scratch", user+"Europe/Paris")
	}

	begin()
	c.Asks(t, show+" FROM scratch", local)
	commit()

	begin()
	g.loseTransactions(t, standby)
	c.Says(t, "2 D["+local+"] C[SELECT 1] Z[T]", Script(RunNamed("show"), Sync)...)
	commit()

	begin()
	g.loseTransactions(t, standby)
	commit()

	// What cannot be rebuilt fails the transaction. Its next statement must not run under the login's role.
	begin()
	g.SQL("DROP ROLE web_reader")
	c.Says(t, "E[22023] Z[E]", Query("TABLE scratch"))
	c.Says(t, "E[25P02] Z[E]", Query("TABLE scratch"))
	c.Does(t, "ROLLBACK")
	c.Asks(t, "SHOW TimeZone", "Europe/Paris")
}

func freshStatements(t *testing.T, g *readers, standby *pgcluster.Node) {
	c, brief := MustLogin(t, g.Transaction()), MustLogin(t, g.database("brief"))
	cancelled, lost := MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction(), "application_name", "lost")
	for _, client := range []*Raw{c, brief, cancelled, lost} {
		g.inBlock(t, client)
	}
	g.replays(t, standby, false)
	defer g.replays(t, standby, true)
	g.write()
	for _, client := range []*Raw{c, cancelled, lost} {
		Must(t, client.Send(Query(readCounter)))
	}
	brief.Says(t, fmt.Sprintf(rowInBlock, g.row(atPrimary)), Query(readCounter))

	Must(t, standby.Exec(t.Context(), endIdleInBlock+" AND application_name = 'lost'"))
	Must(t, lost.Expect(fmt.Sprintf(rowInBlock, g.row(atPrimary))))

	// A standby whose replay stands still may lose its reads before the cancel arrives.
	Must(t, cancelled.Cancel(g.Pooler.Addr))
	got, err := cancelled.Answers(1)
	if got != fmt.Sprintf(rowInBlock, g.row(atPrimary)) {
		Check(t, "a cancelled statement", got, err, "E[57014] Z[E]")
	}
	cancelled.Says(t, "C[ROLLBACK] Z[I]", Query("ROLLBACK"))

	g.replays(t, standby, true)
	got, err = c.Answers(1)
	Check(t, "a statement that has waited", strings.Replace(got, atPrimary, atStandby, 1), err, fmt.Sprintf(rowInBlock, g.row(atStandby)))
}

func transactionsThatLoseTheirStandby(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := MustLogin(t, g.Transaction())

	// The statement never ends on the standby.
	const endless = readCounter + " WHERE (SELECT count(*) FROM (SELECT generate_series(1, CASE WHEN public.server() = 'S' THEN 1e12 ELSE 1 END)) AS s) > 0"
	g.inBlock(t, c)
	Must(t, c.Send(Script(Run("SET LOCAL app.step = 'one'"), Parse("endless", endless), RunNamed("endless"), Sync)...))
	Await(t, "it has left the standby", func() bool {
		Must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query ~ '1[e]12'"))
		return g.Holds(g.Node, "EXISTS (SELECT "+idleInBlock+" AND query ~ '1[e]12')")
	})
	Must(t, c.Expect("1 2 C[SET] 1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[T]"))
	c.Asks(t, "SHOW app.step", "one")
	c.Does(t, "COMMIT")

	// A failed transaction stays failed.
	for sql, want := range map[string]string{"COMMIT": "C[ROLLBACK] Z[I]", "SELECT 1": "E[25P02] Z[E]", "ROLLBACK AND CHAIN": "C[ROLLBACK] Z[T]"} {
		g.inBlock(t, c)
		c.Says(t, "E[22012] Z[E]", Query("SELECT 1 / 0"))
		g.loseTransactions(t, standby)
		c.Says(t, want, Query(sql))
		c.Does(t, "ROLLBACK")
	}
}

func transactionsWithOneSnapshot(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.Transaction())
	staysAfter := func(statements ...string) {
		t.Helper()
		c.Does(t, statements...)
		c.Asks(t, readCounter, atPrimary)
		c.Asks(t, "SHOW transaction_isolation", "repeatable read")
		c.Does(t, "COMMIT")
	}
	staysAfter("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
	staysAfter("BEGIN READ ONLY", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	staysAfter("BEGIN READ ONLY", "SET LOCAL transaction_isolation = 'repeatable read'")
	staysAfter("SET default_transaction_isolation = 'Repeatable Read'", "BEGIN READ ONLY")
	g.onStandbyAfter(t, c, "BEGIN READ ONLY ISOLATION LEVEL READ COMMITTED")
	c.Does(t, "COMMIT", "RESET ALL")

	// These are the statements of a parallel scan by DuckDB.
	const duckBegin = "BEGIN TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY"
	c.Does(t, duckBegin+";\nSELECT version()")
	snapshot, err := c.Query("SELECT pg_export_snapshot(), pg_is_in_recovery(), (SELECT count(*) FROM pg_stat_wal_receiver)")
	Must(t, err)
	g.write()
	worker := MustLogin(t, g.Transaction())
	worker.Does(t, duckBegin, "SET TRANSACTION SNAPSHOT '"+snapshot+"'")
	worker.Asks(t, "SELECT n FROM counter WHERE ctid BETWEEN '(0,0)'::tid AND '(1000,0)'::tid", fmt.Sprint(g.n-1))
	worker.Does(t, "COMMIT")
	c.Does(t, "COMMIT")

	g.onStandbyAfter(t, c, "BEGIN READ ONLY /* fencepost: standby */", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	g.write()
	c.Asks(t, "SELECT n FROM counter WHERE pg_is_in_recovery() AND now() IS NOT NULL", fmt.Sprint(g.n-1))
	c.Does(t, "COMMIT")

	g.SQL("ALTER DATABASE e2e SET default_transaction_isolation = 'repeatable read'")
	defer func() {
		g.SQL("ALTER DATABASE e2e RESET default_transaction_isolation")
		Must(t, g.Cluster.CatchUp(t.Context()))
		g.Command("RECONNECT")
	}()
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Command("RECONNECT")
	c = g.warm(t, g.Transaction())
	staysAfter("BEGIN READ ONLY")
	g.onStandbyAfter(t, c, "BEGIN READ ONLY /* fencepost: standby */")
	c.Does(t, "COMMIT")
}

// Npgsql resets a connection in the same write as the next request.
func readsAfterAReset(t *testing.T, g *readers, _ *pgcluster.Node) {
	const keepingStatements = "SET SESSION AUTHORIZATION DEFAULT;RESET ALL;CLOSE ALL;UNLISTEN *;SELECT pg_advisory_unlock_all();DISCARD SEQUENCES;DISCARD TEMP"
	read := Script(Run(readCounter+" WHERE current_setting('app.old', true) IS DISTINCT FROM 'x'"), Sync)
	for _, startup := range [][]string{nil, {"options", "-c work_mem=3MB -c search_path=a,public"}} {
		c := g.warm(t, g.Transaction(), startup...)
		for _, reset := range []string{"DISCARD ALL", keepingStatements} {
			g.mostlyOnStandby(t, func() (string, error) {
				c.Does(t, "SET app.old = 'x'")
				return c.Exchange(2, Script(Query(reset), read)...)
			})
		}
	}
}

// libpq sends a long request in two writes. The first ends inside the Bind, or after it.
func readsInTwoWrites(t *testing.T, g *readers, _ *pgcluster.Node) {
	c, other := g.warm(t, g.Transaction()), MustLogin(t, g.Transaction())
	encode := func(out []byte, messages ...pgproto3.FrontendMessage) []byte {
		for _, m := range messages {
			out, _ = m.Encode(out)
		}
		return out
	}
	bound := encode(nil, Parse("", readCounter+" WHERE $1 <> ''"), Bind("", "", strings.Repeat("x", 20000)))
	request := encode(bound, Execute("", 0), Sync)
	for _, begin := range []string{"SELECT 1", "BEGIN READ ONLY"} {
		for _, cut := range []int{16 << 10, len(bound)} {
			g.mostlyOnStandby(t, func() (string, error) {
				c.Does(t, begin)
				defer c.Does(t, "ROLLBACK")
				Must(t, c.Write(request[:cut]))
				other.Does(t, "SELECT 1") // meanwhile Fencepost reads the first part
				Must(t, c.Write(request[cut:]))
				return c.Answers(1)
			})
		}
	}
}

// mostlyOnStandby repeats a read of the counter until a standby has served it many times in a row.
func (g *readers) mostlyOnStandby(t *testing.T, read func() (string, error)) {
	t.Helper()
	const wanted = 100
	Await(t, "a standby serves the reads", func() bool {
		for range wanted {
			got, err := read()
			Must(t, err)
			if strings.Contains(got, g.row(atPrimary)) {
				return false
			}
			if !strings.Contains(got, g.row(atStandby)) {
				t.Fatalf("got %s", got)
			}
		}
		return true
	})
}

func TestReadOnlyTransactionOutlivesTheStandbysIdleLimit(t *testing.T) {
	t.Parallel()
	g := newReaders(t, Front{Standbys: 1}, func(g *Group) {
		Must(t, g.Nodes[1].Configure(map[string]string{"idle_in_transaction_session_timeout": "1s"}))
	})
	c := MustLogin(t, g.Transaction())
	g.inBlock(t, c)
	Await(t, "the standby has ended it", func() bool { return g.Holds(g.Nodes[1], "NOT EXISTS (SELECT "+idleInBlock+")") })
	c.Asks(t, readCounter, atPrimary)
}

func TestReadOnlyTransactionsOutliveAFailover(t *testing.T) {
	t.Parallel()
	g := newPatientReaders(t, Front{Standbys: 1})
	c, next := MustLogin(t, g.Transaction()), g.Nodes[1]
	Must(t, next.Configure(map[string]string{"default_transaction_read_only": "off"}))

	// The transaction's lock is in the way of replay.
	g.onStandbyAfter(t, c, "BEGIN READ ONLY", "SET LOCAL app.tenant = 'one'")
	g.SQL("BEGIN; LOCK counter; INSERT INTO written VALUES ('lock', 1); COMMIT")
	Must(t, g.Cluster.CatchUp(t.Context()))
	c.Asks(t, "SELECT current_setting('app.tenant') FROM counter", "one")
	c.Does(t, "COMMIT")

	g.onStandbyAfter(t, c, "BEGIN READ ONLY", "SET LOCAL app.tenant = 'two'")
	Must(t, g.Node.Kill())
	g.Promote(next)
	g.Elects(next, "healthy")
	c.Asks(t, "SELECT current_setting('app.tenant') FROM counter", "two")
	c.Does(t, "COMMIT", "UPDATE counter SET n = n")
}
