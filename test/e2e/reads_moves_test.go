package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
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
	must(t, standby.Exec(t.Context(), endIdleInBlock))
	await(t, "the connections have ended", func() bool { return g.holds(standby, "NOT EXISTS (SELECT "+idleInBlock+")") })
}

func statementsThatMove(t *testing.T, g *readers, _ *pgcluster.Node) {
	c, direct := mustLogin(t, g.transaction()), mustLogin(t, g.direct())
	c.does(t, "CREATE SEQUENCE judged", "SELECT nextval('judged')")
	pid, err := direct.query("SELECT pg_backend_pid()")
	must(t, err)
	for sql, want := range map[string]string{
		"SELECT last_value FROM judged":                        "1",
		"SELECT pg_is_in_recovery()":                           "f",
		"SELECT pg_cancel_backend(" + pid + ")":                "t",
		"TABLE scratch":                                        "7",
		"SELECT pg_try_advisory_xact_lock(1)":                  "t",
		"SELECT pg_export_snapshot() <> ''":                    "t",
		"SHOW bytea_output":                                    "hex",
		readCounter + " /* fencepost: primary */":              atPrimary,
		"SAVEPOINT a; " + readCounter:                          atPrimary,
		"LOCK counter IN SHARE MODE; " + readCounter:           atPrimary,
		"SET work_mem = '5MB'; " + readCounter:                 atPrimary,
		"DECLARE c CURSOR FOR " + readCounter + "; FETCH c":    atPrimary,
		readCounter + "; COMMIT; BEGIN READ ONLY":              atPrimary,
		"SELECT 'S'::bytea, set_config('a.b', 'c' || 1, true)": atPrimary,
	} {
		g.inBlock(t, c)
		c.asks(t, sql, want)
		c.says(t, "E[25006] Z[E]", query("UPDATE counter SET n = n"))
		c.says(t, "C[ROLLBACK] Z[I]", query("COMMIT"))
	}

	// The primary knows that the transaction has run a query.
	for _, mode := range []string{"READ WRITE", "ISOLATION LEVEL REPEATABLE READ"} {
		g.inBlock(t, c)
		c.says(t, "E[25001] Z[E]", query("SET TRANSACTION "+mode))
		c.does(t, "ROLLBACK")
	}

	for _, portal := range []string{"", "named"} {
		g.inBlock(t, c)
		c.says(t, "1 2 D[1] s Z[T]", parse("", "VALUES (1), (2)"), bind(portal, ""), execute(portal, 1), sync_)
		c.says(t, "1 2 D[7] C[SELECT 1] Z[T]", parse("", "TABLE scratch"), bind("other", ""), execute("other", 0), sync_)
		c.says(t, "D[2] C[SELECT 1] Z[T]", execute(portal, 0), sync_)
		c.does(t, "COMMIT")
	}
}

func timeOfATransaction(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := mustLogin(t, g.transaction())
	c.does(t, "CREATE VIEW by_keyword AS SELECT current_timestamp; CREATE VIEW by_call AS SELECT now();"+
		"CREATE VIEW by_text AS SELECT 'now'::text::timestamptz; CREATE VIEW timeless AS SELECT current_user;"+
		"CREATE FUNCTION by_body() RETURNS timestamptz STABLE LANGUAGE plpgsql AS 'BEGIN RETURN current_timestamp(6); END'")
	for _, sql := range []string{"SELECT transaction_timestamp()", "SELECT current_timestamp", "SELECT timestamptz 'NOW'",
		"TABLE by_keyword", "TABLE by_call", "TABLE by_text", "SELECT by_body()"} {
		g.diverted(t, c, oneRow, query(readCounter+" WHERE EXISTS ("+sql+")"))
		g.inBlock(t, c)
		began, err := c.query(sql)
		must(t, err)
		c.asks(t, "SELECT now() FROM scratch", began)
		c.does(t, "COMMIT")
	}
	g.inBlock(t, c)
	c.says(t, "1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[T]", script(run(readCounter+" WHERE $1::date IS NOT NULL", "today"), sync_)...)
	c.does(t, "COMMIT")
	g.diverted(t, c, "C[BEGIN] T %s C[SELECT 1] C[COMMIT] Z[I]", query("BEGIN READ ONLY; "+readCounter+", timeless; COMMIT"))
}

// These are the statements of PostgREST.
func settingsThatMove(t *testing.T, g *readers, standby *pgcluster.Node) {
	const show = "SELECT concat_ws(' ', current_user, current_setting('request.jwt.claims'), current_setting('TimeZone'), current_setting('search_path'))"
	const local = "web_reader it's Asia/Tokyo api, public"
	c := mustLogin(t, g.transaction(), "TimeZone", "Europe/Paris")
	user, err := c.query("SELECT current_user")
	must(t, err)
	g.sql("CREATE ROLE web_reader", "GRANT web_reader TO "+user)
	c.says(t, "1 Z[I]", parse("set", "select set_config('search_path', $1, true), set_config($2, $3, true), set_config('role', $4, true)"), sync_)
	begin := func() {
		await(t, "the standby has the settings", func() bool {
			c.does(t, "ROLLBACK", "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY", "SET LOCAL TIME ZONE 'Asia/Tokyo'")
			_, err := c.exchange(1, bind("", "set", "api, public", "request.jwt.claims", "it's", "web_reader"), execute("", 0), sync_)
			must(t, err)
			c.says(t, "3 1 Z[T]", closeStatement("show"), parse("show", show), sync_)
			at, err := c.query(readCounter)
			must(t, err)
			return at == atStandby
		})
		c.settings()
	}
	commit := func() {
		t.Helper()
		same(t, "parameters that were reported at the move", strings.Join(c.settings(), " "), "")
		c.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
		told := c.settings()
		if !slices.Contains(told, "TimeZone=Europe/Paris") {
			t.Errorf("after its transaction the client was told %v", told)
		}
		c.asks(t, "SELECT current_user || current_setting('TimeZone') FROM scratch", user+"Europe/Paris")
	}

	begin()
	c.asks(t, show+" FROM scratch", local)
	commit()

	begin()
	g.loseTransactions(t, standby)
	c.says(t, "2 D["+local+"] C[SELECT 1] Z[T]", script(runNamed("show"), sync_)...)
	commit()

	begin()
	g.loseTransactions(t, standby)
	commit()

	// What cannot be rebuilt fails the transaction. Its next statement must not run under the login's role.
	begin()
	g.sql("DROP ROLE web_reader")
	c.says(t, "E[22023] Z[E]", query("TABLE scratch"))
	c.says(t, "E[25P02] Z[E]", query("TABLE scratch"))
	c.does(t, "ROLLBACK")
	c.asks(t, "SHOW TimeZone", "Europe/Paris")
}

func freshStatements(t *testing.T, g *readers, standby *pgcluster.Node) {
	c, brief := mustLogin(t, g.transaction()), mustLogin(t, g.database("brief"))
	cancelled, lost := mustLogin(t, g.transaction()), mustLogin(t, g.transaction(), "application_name", "lost")
	for _, client := range []*raw{c, brief, cancelled, lost} {
		g.inBlock(t, client)
	}
	g.replays(t, standby, false)
	defer g.replays(t, standby, true)
	g.write()
	for _, client := range []*raw{c, cancelled, lost} {
		must(t, client.send(query(readCounter)))
	}
	brief.says(t, fmt.Sprintf(rowInBlock, g.row(atPrimary)), query(readCounter))

	must(t, standby.Exec(t.Context(), endIdleInBlock+" AND application_name = 'lost'"))
	must(t, lost.expect(fmt.Sprintf(rowInBlock, g.row(atPrimary))))

	// A standby whose replay stands still may lose its reads before the cancel arrives.
	must(t, cancelled.cancel(g.pooler.addr))
	got, err := cancelled.answers(1)
	if got != fmt.Sprintf(rowInBlock, g.row(atPrimary)) {
		check(t, "a cancelled statement", got, err, "E[57014] Z[E]")
	}
	cancelled.says(t, "C[ROLLBACK] Z[I]", query("ROLLBACK"))

	g.replays(t, standby, true)
	got, err = c.answers(1)
	check(t, "a statement that has waited", strings.Replace(got, atPrimary, atStandby, 1), err, fmt.Sprintf(rowInBlock, g.row(atStandby)))
}

func transactionsThatLoseTheirStandby(t *testing.T, g *readers, standby *pgcluster.Node) {
	c := mustLogin(t, g.transaction())

	// The statement never ends on the standby.
	const endless = readCounter + " WHERE (SELECT count(*) FROM (SELECT generate_series(1, CASE WHEN 'S'::bytea::text = 'S' THEN 1e12 ELSE 1 END)) AS s) > 0"
	g.inBlock(t, c)
	must(t, c.send(script(run("SET LOCAL app.step = 'one'"), parse("endless", endless), runNamed("endless"), sync_)...))
	await(t, "it has left the standby", func() bool {
		must(t, standby.Exec(t.Context(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query ~ '1[e]12'"))
		return g.holds(g.node, "EXISTS (SELECT "+idleInBlock+" AND query ~ '1[e]12')")
	})
	must(t, c.expect("1 2 C[SET] 1 2 "+g.row(atPrimary)+" C[SELECT 1] Z[T]"))
	c.asks(t, "SHOW app.step", "one")
	c.does(t, "COMMIT")

	// A failed transaction stays failed.
	for sql, want := range map[string]string{"COMMIT": "C[ROLLBACK] Z[I]", "SELECT 1": "E[25P02] Z[E]", "ROLLBACK AND CHAIN": "C[ROLLBACK] Z[T]"} {
		g.inBlock(t, c)
		c.says(t, "E[22012] Z[E]", query("SELECT 1 / 0"))
		g.loseTransactions(t, standby)
		c.says(t, want, query(sql))
		c.does(t, "ROLLBACK")
	}
}

func transactionsWithOneSnapshot(t *testing.T, g *readers, _ *pgcluster.Node) {
	c := g.warm(t, g.transaction())
	staysAfter := func(statements ...string) {
		t.Helper()
		c.does(t, statements...)
		c.asks(t, readCounter, atPrimary)
		c.asks(t, "SHOW transaction_isolation", "repeatable read")
		c.does(t, "COMMIT")
	}
	staysAfter("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ")
	staysAfter("BEGIN READ ONLY", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	staysAfter("BEGIN READ ONLY", "SET LOCAL transaction_isolation = 'repeatable read'")
	staysAfter("SET default_transaction_isolation = 'Repeatable Read'", "BEGIN READ ONLY")
	g.onStandbyAfter(t, c, "BEGIN READ ONLY ISOLATION LEVEL READ COMMITTED")
	c.does(t, "COMMIT", "RESET ALL")

	// These are the statements of a parallel scan by DuckDB.
	const duckBegin = "BEGIN TRANSACTION ISOLATION LEVEL REPEATABLE READ READ ONLY"
	c.does(t, duckBegin+";\nSELECT version()")
	snapshot, err := c.query("SELECT pg_export_snapshot(), pg_is_in_recovery(), (SELECT count(*) FROM pg_stat_wal_receiver)")
	must(t, err)
	g.write()
	worker := mustLogin(t, g.transaction())
	worker.does(t, duckBegin, "SET TRANSACTION SNAPSHOT '"+snapshot+"'")
	worker.asks(t, "SELECT n FROM counter WHERE ctid BETWEEN '(0,0)'::tid AND '(1000,0)'::tid", fmt.Sprint(g.n-1))
	worker.does(t, "COMMIT")
	c.does(t, "COMMIT")

	g.onStandbyAfter(t, c, "BEGIN READ ONLY /* fencepost: standby */", "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	g.write()
	c.asks(t, "SELECT n FROM counter WHERE pg_is_in_recovery() AND now() IS NOT NULL", fmt.Sprint(g.n-1))
	c.does(t, "COMMIT")

	g.sql("ALTER DATABASE e2e SET default_transaction_isolation = 'repeatable read'")
	defer func() {
		g.sql("ALTER DATABASE e2e RESET default_transaction_isolation")
		must(t, g.cluster.CatchUp(t.Context()))
		g.command("RECONNECT")
	}()
	must(t, g.cluster.CatchUp(t.Context()))
	g.command("RECONNECT")
	c = g.warm(t, g.transaction())
	staysAfter("BEGIN READ ONLY")
	g.onStandbyAfter(t, c, "BEGIN READ ONLY /* fencepost: standby */")
	c.does(t, "COMMIT")
}

// Npgsql resets a connection in the same write as the next request.
func readsAfterAReset(t *testing.T, g *readers, _ *pgcluster.Node) {
	const keepingStatements = "SET SESSION AUTHORIZATION DEFAULT;RESET ALL;CLOSE ALL;UNLISTEN *;SELECT pg_advisory_unlock_all();DISCARD SEQUENCES;DISCARD TEMP"
	read := script(run(readCounter+" WHERE current_setting('app.old', true) IS DISTINCT FROM 'x'"), sync_)
	for _, startup := range [][]string{nil, {"options", "-c work_mem=3MB -c search_path=a,public"}} {
		c := g.warm(t, g.transaction(), startup...)
		for _, reset := range []string{"DISCARD ALL", keepingStatements} {
			g.mostlyOnStandby(t, func() (string, error) {
				c.does(t, "SET app.old = 'x'")
				return c.exchange(2, script(query(reset), read)...)
			})
		}
	}
}

// libpq sends a long request in two writes. The first ends inside the Bind, or after it.
func readsInTwoWrites(t *testing.T, g *readers, _ *pgcluster.Node) {
	c, other := g.warm(t, g.transaction()), mustLogin(t, g.transaction())
	encode := func(out []byte, messages ...pgproto3.FrontendMessage) []byte {
		for _, m := range messages {
			out, _ = m.Encode(out)
		}
		return out
	}
	bound := encode(nil, parse("", readCounter+" WHERE $1 <> ''"), bind("", "", strings.Repeat("x", 20000)))
	request := encode(bound, execute("", 0), sync_)
	for _, begin := range []string{"SELECT 1", "BEGIN READ ONLY"} {
		for _, cut := range []int{16 << 10, len(bound)} {
			g.mostlyOnStandby(t, func() (string, error) {
				c.does(t, begin)
				defer c.does(t, "ROLLBACK")
				must(t, c.write(request[:cut]))
				other.does(t, "SELECT 1") // meanwhile Fencepost reads the first part
				must(t, c.write(request[cut:]))
				return c.answers(1)
			})
		}
	}
}

// mostlyOnStandby repeats a read of the counter until a standby has served it many times in a row.
func (g *readers) mostlyOnStandby(t *testing.T, read func() (string, error)) {
	t.Helper()
	wanted := 100
	if testing.Short() {
		wanted = 5
	}
	await(t, "a standby serves the reads", func() bool {
		for range wanted {
			got, err := read()
			must(t, err)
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
	if testing.Short() {
		t.Skip("waits for a time limit")
	}
	t.Parallel()
	g := newReaders(t, front{standbys: 1}, func(g *group) {
		must(t, g.nodes[1].Configure(map[string]string{"idle_in_transaction_session_timeout": "1s"}))
	})
	c := mustLogin(t, g.transaction())
	g.inBlock(t, c)
	await(t, "the standby has ended it", func() bool { return g.holds(g.nodes[1], "NOT EXISTS (SELECT "+idleInBlock+")") })
	c.asks(t, readCounter, atPrimary)
}

func TestReadOnlyTransactionsOutliveAFailover(t *testing.T) {
	if testing.Short() {
		t.Skip("needs two servers of its own")
	}
	t.Parallel()
	g := newPatientReaders(t, front{standbys: 1})
	c, next := mustLogin(t, g.transaction()), g.nodes[1]
	must(t, next.Configure(map[string]string{"default_transaction_read_only": "off"}))

	// The transaction's lock is in the way of replay.
	g.onStandbyAfter(t, c, "BEGIN READ ONLY", "SET LOCAL app.tenant = 'one'")
	g.sql("BEGIN; LOCK counter; INSERT INTO written VALUES ('lock', 1); COMMIT")
	must(t, g.cluster.CatchUp(t.Context()))
	c.asks(t, "SELECT current_setting('app.tenant') FROM counter", "one")
	c.does(t, "COMMIT")

	g.onStandbyAfter(t, c, "BEGIN READ ONLY", "SET LOCAL app.tenant = 'two'")
	must(t, g.node.Kill())
	g.promote(next)
	g.elects(next, "healthy")
	c.asks(t, "SELECT current_setting('app.tenant') FROM counter", "two")
	c.does(t, "COMMIT", "UPDATE counter SET n = n")
}
