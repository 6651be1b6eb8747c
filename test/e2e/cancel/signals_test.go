package cancel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

const (
	signalDone    = "T D[t] C[SELECT 1] Z[I]"
	signalDenied  = "E[42501] Z[I]"
	targetStopped = "E[57014] Z[I]"
	cancelByID    = "SELECT pg_cancel_backend($1);"
	patientPool   = `query_wait_timeout = "1h"`
)

func cancelOf(c *Raw) string    { return fmt.Sprintf("SELECT pg_cancel_backend(%d);", c.PID) }
func terminateOf(c *Raw) string { return fmt.Sprintf("select pg_terminate_backend(%d)", c.PID) }

// cancelsInEveryForm has new callers cancel a target. Each runs the statements of before first.
func cancelsInEveryForm(t *testing.T, at Place, status string, before ...string) {
	target := MustLogin(t, at)
	defer target.Terminate()
	id, ready := fmt.Sprint(target.PID), "Z["+status+"]"
	result := "D[t] C[SELECT 1] " + ready
	run := func(name string) Turn {
		return Turn{Script(Bind("", name, id), Execute("", 0), Sync), "2 " + result}
	}
	forms := []Conversation{
		{Says(cancelOf(target), "T "+result)},
		{Says(`/* dbt */ select PG_CATALOG.pg_cancel_backend(('`+id+`'::int4)) AS "Done" -- now`, "T "+result)},
		{{Script(Parse("", cancelByID), Bind("", "", id), DescribePortal(""), Execute("", 0), Flush, Sync), "1 2 T " + result}},
		{{Script(Parse("", cancelByID), DescribeStatement(""), Flush), "1 t T"}, run("")},
		{{Script(Parse("stop", "SELECT pg_cancel_backend(CAST($1 AS integer))"), DescribeStatement("stop"), Sync), "1 t T " + ready}, run("stop")},
		{run("stop")},
	}
	caller := MustLogin(t, at)
	defer caller.Terminate()
	for i, form := range forms {
		Must(t, target.Blocked("target"))
		if i == 0 {
			caller.Does(t, before...)
		}
		Must(t, caller.Hold(form), "form ", i)
		Must(t, target.Expect(targetStopped), "form ", i)
	}

	// pgx logs in while the target runs, and sends binary values.
	Must(t, target.Blocked("target"))
	config, err := at.Config()
	Must(t, err)
	config.User = AnyUser
	conn, err := pgx.ConnectConfig(t.Context(), config)
	Must(t, err)
	defer conn.Close(t.Context())
	for _, sql := range before {
		_, err = conn.Exec(t.Context(), sql)
		Must(t, err)
	}
	var isDone bool
	Must(t, conn.QueryRow(t.Context(), "SELECT pg_terminate_backend($1, $2)", pgx.QueryExecModeDescribeExec, target.PID, 9000).Scan(&isDone))
	Same(t, "the result", isDone, true)
	last, _ := target.Answers(1)
	if !strings.HasPrefix(last, "E[57P01]") && !strings.HasPrefix(last, "E[08007]") {
		t.Errorf("the terminated client has got %s", last)
	}

	// The statement also exists on a server, for IDs that are not Fencepost's.
	Must(t, caller.Send(Bind("", "stop", "1"), Execute("", 0), Sync))
	got, err := caller.Answers(1)
	Must(t, err)
	Mentions(t, "the answer for another ID", got, "2 N[PID 1 is not", "D[f] C[SELECT 1] "+ready)
	caller.Says(t, "C[DEALLOCATE] "+ready, Query("DEALLOCATE stop"))
}

func TestSignalsPassAFullPool(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", "quick_pool_size = 0", "defer_begin = true", patientPool)
	l.Hold()
	for _, at := range []Place{l.Direct(), l.Session(), l.Transaction(), l.Mode("statement")} {
		t.Run(at.Name, func(t *testing.T) { cancelsInEveryForm(t, at, "I") })
	}
	t.Run("deferred BEGIN", func(t *testing.T) { cancelsInEveryForm(t, l.Transaction(), "T", "BEGIN") })
}

func TestSignalsOnTheCallersConnection(t *testing.T) {
	t.Parallel()
	for name, lines := range map[string][]string{
		"defaults":       nil,
		"other features": {"peer_id = 1", "resolve_commits = true", "prepare_unnamed = true", "defer_begin = true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := NewGroup(t, Front{Lines: lines})
			g.Hold()
			for _, at := range []Place{g.Session(), g.Transaction()} {
				cancelsInEveryForm(t, at, "T", "BEGIN", "SELECT 1")
				cancelsInEveryForm(t, at, "I", "CREATE TEMP TABLE pins ()")
				signalsInPipelines(t, at)
			}
			signalsInPipelines(t, g.Direct())
		})
	}
}

func signalsInPipelines(t *testing.T, at Place) {
	target, caller := MustLogin(t, at), MustLogin(t, at, "options", "-c work_mem=5MB")
	id := fmt.Sprint(target.PID)
	step := func(sql string, params ...string) any {
		return Script(Parse("", sql), Bind("", "", params...), Execute("", 0))
	}
	Must(t, target.Blocked("target"))
	caller.Says(t, "1 2 C[BEGIN] 1 2 D[t] C[SELECT 1] 1 2 D[f] C[SELECT 1] Z[T]", Script(step("BEGIN"), step(cancelByID, id), step("SELECT false"), Sync)...)
	Must(t, target.Expect(targetStopped))

	// A call that PostgreSQL would not run has no effect.
	caller.Says(t, "1 2 Z[T]", Parse("", terminateOf(target)), Bind("", ""), Sync)
	caller.Says(t, "E[42601] Z[E]", Script(step("wrong"), step(terminateOf(target)), Sync)...)
	caller.Says(t, "E[25P02] Z[E]", Query(terminateOf(target)))
	caller.Does(t, "ROLLBACK")
	caller.Says(t, "E[42883] Z[I]", Query("SELECT pg_terminate_backend("+id+"::bigint)"))
	target.Asks(t, "SELECT 1", "1")

	caller.Says(t, "1 2 D[t] C[SELECT 1] 1 2 D[t] C[SELECT 1] Z[I]", Script(step(cancelByID, id), step(cancelByID, id), Sync)...)
	caller.Says(t, signalDone+" "+signalDone, Query(cancelOf(target)), Query(terminateOf(target)))
	Must(t, target.Expect(Administrator))

	for _, request := range []any{Query(cancelOf(caller)), Script(step(cancelOf(caller)), Sync)} {
		caller.Does(t, "BEGIN", "SELECT 1")
		got, err := caller.Exchange(1, Script(request)...)
		Must(t, err)
		Mentions(t, "a cancel of the caller itself", got, "E[57014] Z[E]")
		caller.Does(t, "ROLLBACK")
		got, err = caller.Exchange(1, Script(request)...)
		Must(t, err)
		Mentions(t, "a cancel of the caller itself", got, targetStopped)
	}
	got, _ := caller.Exchange(1, Query(terminateOf(caller)))
	Mentions(t, "the end of the caller itself", got, "E[57P01]")
}

func TestSignalsReachEveryTarget(t *testing.T) {
	t.Parallel()
	w := newWired(t, "", "default_pool_size = 1", "quick_pool_size = 0", patientPool)
	w.Hold()
	caller, holder, waiter := MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction())
	holder.Does(t, "BEGIN", "SELECT pg_advisory_xact_lock(2)")
	for _, turn := range [][2]string{{cancelOf(waiter), targetStopped}, {terminateOf(waiter), Administrator}} {
		Must(t, waiter.Send(Query("SELECT 1")))
		w.Waiting(1)
		caller.Says(t, signalDone, Query(turn[0]))
		Must(t, waiter.Expect(turn[1]))
	}
	caller.Says(t, signalDone, Query(cancelOf(holder)))
	holder.Asks(t, "SELECT 1", "1")
	caller.Says(t, signalDone, Query(fmt.Sprintf("SELECT pg_terminate_backend(%d, 9000)", holder.PID)))
	Same(t, "its lock is free", w.Value("SELECT pg_try_advisory_xact_lock(2)::text"), "true")
	Must(t, holder.Expect(Administrator))
	caller.Asks(t, cancelOf(holder), "f")

	deaf := MustLogin(t, w.Transaction())
	Must(t, deaf.Blocked("deaf"))
	w.Set(`cancel_ack_timeout = "200ms"`)
	w.treat(relay.Treatment{Fate: relay.Hang})
	caller.Says(t, "E[55000] Z[I]", Query(cancelOf(deaf)))
	w.SQL("REVOKE SELECT ON pg_stat_activity FROM PUBLIC") // Its process cannot be terminated either.
	caller.Asks(t, fmt.Sprintf("SELECT pg_terminate_backend(%d, 50)", deaf.PID), "f")
}

// A read would be repeated if its server process were terminated, and KILL_CLIENT would let the write commit.
func TestSignalsWithAStandby(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1, Lines: []string{patientPool}})
	g.AwaitStandby("*")
	caller := g.PatientLogin()
	for _, sql := range []string{"SELECT pg_sleep(600)", "INSERT INTO written SELECT 'runaway', 1 FROM pg_sleep(600)"} {
		target := g.PatientLogin()
		Must(t, target.Send(Query(sql)))
		g.Eventually(1, "wait_event = 'PgSleep'")
		caller.Says(t, signalDone, Query(terminateOf(target)))
		Must(t, target.Expect("E[08007] EOF"))
		g.Eventually(0, "wait_event = 'PgSleep'")
	}
	reader := MustLogin(t, g.Transaction(), "options", "-c fencepost.reads=fresh")
	g.KnowsCatalog(reader)
	Await(t, "a read is cancelled on the standby", func() bool {
		Must(t, reader.Send(Query("SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 100000) b")))
		const runs = "EXISTS (SELECT FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT count(*) FROM generate%')"
		isOnStandby := false
		Await(t, "the read runs", func() bool {
			isOnStandby = g.Holds(g.Nodes[1], runs)
			return isOnStandby || g.Holds(g.Node, runs)
		})
		caller.Says(t, signalDone, Query(cancelOf(reader)))
		got, err := reader.Answers(1)
		Must(t, err)
		Mentions(t, "the read's answer", got, targetStopped)
		return isOnStandby
	})

	// The read has lost its server, and waits to be repeated. Only the standby can check the caller.
	replayed := g.PatientLogin()
	Must(t, replayed.Send(Query("SELECT pg_sleep(600)")))
	g.Eventually(1, "wait_event = 'PgSleep'")
	Must(t, g.Nodes[0].Kill())
	g.Logs("is no longer the primary")
	caller.Says(t, signalDone, Query(terminateOf(replayed)))
	got, _ := replayed.Answers(1)
	Mentions(t, "the answer to the lost read", got, "E[", "EOF")
}

func TestSignalsNeedPermission(t *testing.T) {
	t.Parallel()
	n, db := NewDatabase(t, "")
	other, otherDB := NewDatabase(t, "13")
	sections := fmt.Sprintf(`[shards.other]
		hosts = [%q]
		[databases.other]
		shard = "other"
		dbname = %q
		[databases.forced]
		shard = "main"
		dbname = %q
		user = %q`, other.Addr(), otherDB, db, AnyUser)
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Sections: sections})}
	weak := db + "_weak"
	l.SQL("CREATE ROLE "+weak, "GRANT "+weak+" TO "+AnyUser)
	target := MustLogin(t, l.Transaction())
	call := Query(terminateOf(target))
	isDenied := func(c *Raw) {
		t.Helper()
		c.Says(t, signalDenied, call)
		c.Does(t, "BEGIN", "SELECT 1")
		c.Says(t, "1 2 E[42501] Z[E]", Parse("", terminateOf(target)), Bind("", ""), Execute("", 0), Sync)
		c.Does(t, "ROLLBACK")
	}
	isDenied(MustLogin(t, l.Mode("other")))
	isDenied(MustLogin(t, l.Mode("forced"), "user", AppUser))
	MustLogin(t, l.Mode("forced")).Says(t, signalDone, Query(cancelOf(target)))
	target.Says(t, signalDenied, Query(terminateOf(l.Console())))
	for _, at := range []Place{l.Session(), l.Transaction()} {
		isDenied(MustLogin(t, at, "user", AppUser))
		isDenied(MustLogin(t, at, "options", "-c role="+weak))
		c := MustLogin(t, at)
		c.Does(t, "SET ROLE "+weak)
		isDenied(c)
		c.Does(t, "RESET ROLE", "BEGIN", "SET LOCAL ROLE "+weak)
		c.Says(t, "E[42501] Z[E]", call)
		c.Does(t, "ROLLBACK")
		c.Says(t, signalDone, Query(cancelOf(target)))
	}
	l.SQL("REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC")
	c := MustLogin(t, l.Transaction())
	c.Says(t, signalDenied, call)
	c.Says(t, signalDone, Query(cancelOf(target)))
	c.Does(t, "BEGIN", "SELECT 1")
	c.Says(t, "E[42501] Z[E]", call)
	target.Asks(t, "SELECT 1", "1")
}

// dbt sends BEGIN before its call, and Knex may send SET.
func TestSignalsFollowOtherStatementsInAFullPool(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", "quick_pool_size = 1", patientPool)
	l.Hold()
	cancelsInEveryForm(t, l.Transaction(), "T", "SET search_path TO public", "BEGIN")
}

// Up to dbt-postgres 1.9, both psycopg2 and dbt send BEGIN.
func TestSignalsFollowTwoBeginsInAFullPool(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{DeferBegin, "quick_pool_size = 1"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, "", "default_pool_size = 1", "max_db_connections = 1", setting, patientPool)
			l.Hold()
			caller, target := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
			Must(t, target.Blocked("target"))
			caller.Says(t, "C[BEGIN] Z[T]", Query("BEGIN"))
			caller.Says(t, "N[there is already a transaction in progress] C[BEGIN] Z[T]", Query("BEGIN"))
			caller.Says(t, "T D[t] C[SELECT 1] Z[T]", Query(terminateOf(target)))
			caller.Says(t, "C[ROLLBACK] Z[I]", Query("ROLLBACK"))
		})
	}
}

func TestSignalsWithoutASideConnection(t *testing.T) {
	t.Parallel()
	pgcluster.NeedExactly(t, "13")
	l := NewLab(t, "13")
	caller, target := MustLogin(t, l.Transaction(), "options", "-c work_mem=5MB"), MustLogin(t, l.Transaction())
	caller.Says(t, "E[42883] Z[I]", Query(fmt.Sprintf("SELECT pg_terminate_backend(%d, 1)", target.PID))) // It came with version 14.
	target.Asks(t, "SELECT 1", "1")
	l.SQL("ALTER DATABASE " + l.DB + " CONNECTION LIMIT 1")
	caller.Says(t, signalDone, Query(terminateOf(target)))
	Must(t, target.Expect(Administrator))
}

// A client of asyncpg is between these two steps when it has just left the queue.
func TestSignalsBeforeTheStatementBegins(t *testing.T) {
	t.Parallel()
	w := newWired(t, "")
	release := w.Hold()
	caller, target := MustLogin(t, w.Transaction()), MustLogin(t, w.Transaction())
	target.Says(t, "1 t T", Parse("", awaitsHold), DescribeStatement(""), Flush)
	Must(t, caller.Send(Query(cancelOf(target))))
	Await(t, "the first cancel is ignored", func() bool { return w.outcomes() != "" })
	Must(t, target.Send(Bind("", ""), Execute("", 0), Sync))
	Must(t, caller.Expect(signalDone))
	release()
	got, err := target.Answers(1)
	Must(t, err)
	Mentions(t, "the statement's answer", got, targetStopped)
}

// PostgreSQL 18 puts whatever follows an Execute into an implicit transaction block, which a Query with one statement does not end.
func TestSignalLeavesNoTransactionOpen(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"resolve_commits = false", "resolve_commits = true"} {
		t.Run(setting, func(t *testing.T) { commitsAfterSignals(t, NewLab(t, "18", setting)) })
	}
}

func commitsAfterSignals(t *testing.T, l *Lab) {
	l.Hold()
	l.SQL("CREATE TABLE kept()", "GRANT ALL ON kept TO PUBLIC")
	target := MustLogin(t, l.Transaction())
	for _, at := range []Place{l.Session(), l.Transaction()} {
		c := MustLogin(t, at)
		c.Does(t, "SELECT pg_advisory_lock_shared(7, 7)") // The caller keeps its server connection.
		for _, call := range []string{cancelOf(target), fmt.Sprintf("SELECT pg_cancel_backend(%d) -- nobody", target.PID^1<<24)} {
			_, err := c.Exchange(1, Query(call))
			Must(t, err)
			c.Says(t, "C[INSERT 0 1] Z[I]", Query("INSERT INTO kept DEFAULT VALUES"))
		}
		c.Says(t, signalDone, Query(cancelOf(target)))
		cancelsInEveryForm(t, at, "I", "SELECT pg_advisory_lock_shared(7, 7)")
	}
	target.Asks(t, "SELECT count(*) FROM kept", "4")
}

// Fencepost adds a SET to a RESET of a startup setting. It must stop that when a call takes the statement's name without a server.
func TestSignalTakesTheNameOfAReset(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	target := MustLogin(t, l.Transaction())
	for _, at := range []Place{l.Direct(), l.Transaction()} {
		c := MustLogin(t, at, "options", "-c work_mem=5MB")
		c.Says(t, "1 2 C[RESET] Z[I]", Parse("", "RESET ALL"), Bind("", ""), Execute("", 0), Sync)
		c.Says(t, "1 Z[I]", Parse("", "RESET ALL"), Sync)
		c.Says(t, "1 2 C[SET] Z[I]", Parse("set", "SET work_mem = '6MB'"), Bind("", "set"), Execute("", 0), Sync)
		c.Says(t, "1 t T Z[I]", Parse("", cancelByID), DescribeStatement(""), Sync)
		got, err := c.Exchange(1, Bind("", "", fmt.Sprint(target.PID^1<<24)), Execute("", 0), Sync)
		Must(t, err)
		Mentions(t, "the answer for another ID", got, "D[f] C[SELECT 1] Z[I]")
		c.Asks(t, "SHOW work_mem", "6MB")
	}
}

func TestClosedSignalStatementSignalsNobody(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	target := MustLogin(t, l.Transaction())
	for _, at := range []Place{l.Direct(), l.Session(), l.Transaction()} {
		c := MustLogin(t, at)
		c.Says(t, "1 Z[I]", Parse("s", "SELECT pg_terminate_backend($1)"), Sync)
		c.Says(t, "3 Z[I]", CloseStatement("s"), Sync)
		c.Says(t, "E[26000] Z[I]", Bind("", "s", fmt.Sprint(target.PID)), Execute("", 0), Sync)
		target.Asks(t, "SELECT 1", "1")
	}
}

// The server has skipped the second Parse, so the name still stands for the first statement.
func TestSkippedParseMakesNoSignal(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	target, c := MustLogin(t, l.Transaction()), MustLogin(t, l.Session())
	c.Says(t, "1 Z[I]", Parse("s", "SELECT $1::int < 0"), Sync)
	c.Says(t, "E[42601] Z[I]", Parse("wrong", "wrong"), CloseStatement("s"), Parse("s", "SELECT pg_terminate_backend($1)"), Sync)
	c.Says(t, "2 D[f] C[SELECT 1] Z[I]", Bind("", "s", fmt.Sprint(target.PID)), Execute("", 0), Sync)
	target.Asks(t, "SELECT 1", "1")
}

// Only a ping leaves an empty statement in the unnamed portal.
func TestSignalAfterADeferredBeginLeavesNoPortal(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", DeferBegin)
	target := MustLogin(t, l.Transaction())
	for _, at := range []Place{l.Direct(), l.Transaction()} {
		c := MustLogin(t, at)
		c.Does(t, "BEGIN")
		sendsAndIgnores(t, c, 1, Parse("", cancelOf(target)), Bind("p", ""), Execute("p", 0), Sync)
		c.Says(t, "E[34000] Z[E]", Execute("", 0), Sync)
	}
}
