package recovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

const healthCheck = "SELECT pg_is_in_recovery()"

// impostors are named like built-in objects, and each call of one counts a run. With the cast, any statement would count as a write.
const impostors = `DROP CAST (odd AS json);
CREATE FUNCTION timeofday() RETURNS bool LANGUAGE sql AS 'SELECT public.bump()';
CREATE FUNCTION pg_sleep_for(int) RETURNS bool LANGUAGE sql AS 'SELECT public.bump()';
CREATE OPERATOR % (leftarg = int, rightarg = int, function = liar)`

var impostorCalls = []string{"SELECT timeofday()", "SELECT pg_sleep_for(0)", "SELECT 1 % 2"}

func TestReplayOfVolatileBuiltins(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		l, s := SnaredLab(t, version)
		l.SQL(impostors)
		c := MustLogin(t, l.Transaction())
		for _, resolves := range []bool{false, true} {
			l.Set(fmt.Sprint("resolve_commits = ", resolves))
			for _, sql := range []string{healthCheck, "SELECT random() < 2, clock_timestamp() >= now(), pg_sleep(0)",
				"SELECT pg_current_wal_lsn() > '0/0', pg_last_xact_replay_timestamp(), pg_database_size(current_database()) > 0",
				"SELECT count(*) > 0 FROM pg_locks, pg_stat_xact_user_tables"} {
				for _, request := range [][]pgproto3.FrontendMessage{Script(Query(sql)), Script(Run(sql), Sync)} {
					want, err := c.Exchange(1, request...)
					Must(t, err)
					s.Set(sql)
					got, err := c.Exchange(1, request...)
					Check(t, sql, got, err, want)
					Same(t, sql+": snares left", len(s.Set()), 0)
				}
			}
		}
		l.Set("resolve_commits = false")
		c.Says(t, "C[SET] Z[I]", Query("SET search_path = public, pg_catalog"))
		for _, sql := range impostorCalls {
			s.Set(sql)
			c.Says(t, "E[08007] Z[I]", Query(sql))
		}
		Same(t, "runs", l.Value("SELECT (last_value - 1)::text FROM runs"), fmt.Sprint(len(impostorCalls)))
	}, "12", "18")
}

// These requests cannot be replayed. The client must still hear that they have had no effect, and only if that is so.
func TestLostBuiltinsHaveNoEffect(t *testing.T) {
	t.Parallel()
	const noEffect, unknown, answered = "E[08006] EOF", "E[08007] EOF", "T D[f] C[SELECT 1] Z[T]"
	l, s := SnaredLab(t, "18")
	l.SQL(impostors)
	prepare := func(sql, want string) Turn { return Turn{Script(Parse("s", sql), Sync), want} }
	use := Script(Bind("snared", "s"), Execute("snared", 0), Sync)
	const atUse, atCommit = "snared", "\x0bCOMMIT"
	begin := Says("BEGIN", "C[BEGIN] Z[T]")
	pin := Says("CREATE TEMP TABLE x ()", "C[CREATE TABLE] Z[I]")
	hide := Says("SET search_path = public, pg_catalog", "C[SET] Z[I]")
	type loss struct {
		name, database, at string
		talk               Conversation
	}
	hold := func(losses ...loss) {
		for _, c := range losses {
			client := MustLogin(t, l.Mode(c.database))
			s.Set(c.at)
			Should(t, client.Hold(c.talk), c.name)
			Same(t, c.name+": snares left", len(s.Set()), 0)
			client.Terminate()
		}
	}
	reads := []loss{
		{"session mode", "session", healthCheck, Conversation{Says(healthCheck, noEffect)}},
		{"a constant", "session", "'ping'", Conversation{Says("SELECT 'ping'", noEffect)}},
		{"a batch", "session", healthCheck, Conversation{{Script(Run(healthCheck), Sync), noEffect}}},
		{"prepared", "session", atUse, Conversation{prepare(healthCheck, "1 Z[I]"), {use, noEffect}}},
		{"pinned", "transaction", atUse, Conversation{pin, prepare(healthCheck, "1 Z[I]"), {use, noEffect}}},
		{"as Npgsql asks", "transaction", healthCheck, Conversation{Says(healthCheck+"; SHOW transaction_read_only", "E[08006] Z[I]"),
			Says(healthCheck, "T D[f] C[SELECT 1] Z[I]")}},
		{"a whole transaction", "transaction", healthCheck, Conversation{Says("BEGIN; "+healthCheck+"; COMMIT", noEffect)}},
		{"COMMIT in session mode", "session", atCommit, Conversation{begin, Says(healthCheck, answered), Says("COMMIT", "E[57P01] EOF")}},
	}
	hold(reads...)
	hold(
		loss{"COMMIT", "transaction", atCommit, Conversation{begin, Says(healthCheck, answered), Says("COMMIT", "E[57P01] Z[I]"), begin}},
		loss{"COMMIT of a write", "transaction", atCommit, Conversation{begin, Says("DELETE FROM w", "C[DELETE 0] Z[T]"),
			Says(healthCheck, answered), Says("COMMIT", "E[08007] Z[I]")}},
		loss{"COMMIT of a long transaction", "transaction", atCommit, Conversation{begin,
			Says("DELETE FROM w"+strings.Repeat(" ", 600), "C[DELETE 0] Z[T]"), Says(healthCheck, answered), Says("COMMIT", "E[08007] Z[I]")}},
		loss{"COMMIT of a replaced statement", "transaction", atCommit, Conversation{prepare("DELETE FROM w", "1 Z[I]"), begin,
			{use, "2 C[DELETE 0] Z[T]"}, {Script(CloseStatement("s"), Sync), "3 Z[T]"}, prepare(healthCheck, "1 Z[T]"), Says("COMMIT", "E[08007] Z[I]")}},
		loss{"a write earlier in the batch", "session", healthCheck, Conversation{{Script(Run("DELETE FROM w"), Flush), "1 2 C[DELETE 0]"},
			{Script(Run(healthCheck), Sync), unknown}}},
		loss{"a name that was taken", "session", atUse, Conversation{prepare("DELETE FROM w", "1 Z[I]"), prepare(healthCheck, "E[42P05] Z[I]"), {use, unknown}}},
		loss{"a name that SQL has taken", "session", atUse, Conversation{Says("PREPARE s AS DELETE FROM w", "C[PREPARE] Z[I]"),
			prepare(healthCheck, "E[42P05] Z[I]"), {use, unknown}}},
		loss{"a view", "session", "outside", Conversation{Says(healthCheck+" FROM outside", unknown)}},
		loss{"a notification", "session", "pg_notify", Conversation{Says("SELECT pg_notify('a', '')", unknown)}},
	)
	for _, sql := range impostorCalls {
		hold(loss{sql, "session", sql, Conversation{hide, Says(sql, unknown)}}, loss{sql, "transaction", sql, Conversation{pin, hide, Says(sql, unknown)}})
	}

	l.Set("resolve_commits = true")
	hold(reads...)
	hold(loss{"COMMIT", "transaction", atCommit, Conversation{begin, Says(healthCheck, answered), Says("COMMIT", "E[40001] Z[I]")}})
	l.Set("failover_enabled = false")
	hold(loss{"disabled", "transaction", healthCheck, Conversation{Says(healthCheck, noEffect)}})
}

// No server can be asked, because the pool is paused, so the copy of the catalog decides.
func TestLostBuiltinsWithoutServer(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18", `CREATE FUNCTION pg_sleep_for(int) RETURNS int LANGUAGE sql AS $$SELECT writes('x') FROM pg_sleep($1)$$;
		CREATE OPERATOR % (leftarg = text, rightarg = text, function = pg_notify)`)
	l.Set(`failover_max_reconnect = "1ms"`)
	l.Set("resolve_commits = false")
	clients := map[*Raw]string{}
	for sql, want := range map[string]string{healthCheck + ", pg_sleep(600)": "E[08006] Z[I]", "SELECT pg_sleep_for(600)": "E[08007] Z[I]",
		"SELECT 'a'::text % 'b', pg_sleep(600)": "E[08007] Z[I]"} {
		c := MustLogin(t, l.Transaction())
		Must(t, c.Send(Query(sql)))
		clients[c] = want
	}
	l.Eventually(len(clients), "wait_event = 'PgSleep'")
	Must(t, l.Console().Send(Query("PAUSE transaction")))
	Await(t, "the pause", func() bool {
		return slices.ContainsFunc(l.Rows("SHOW DATABASES"), func(r product.Row) bool { return r["paused"] == "1" })
	})
	l.Terminate()
	for c, want := range clients {
		Should(t, c.Expect(want))
	}
}

// No new primary comes, and there is no copy of the catalog, so a standby checks the names.
func TestLostBuiltinsWithoutPrimary(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	g.Set(`session_isolation = "text"`)
	clients := map[*Raw]string{MustLogin(t, g.Transaction()): "E[08006] Z[I]", MustLogin(t, g.Session()): "E[08006] EOF"}
	for _, at := range []Place{g.Transaction(), g.Session()} { // The wait for a standby is short, so each pool has a connection ready.
		reader := MustLogin(t, at, "options", "-c fencepost.target=standby")
		reader.Asks(t, healthCheck, "t")
		reader.Terminate()
	}
	for c := range clients {
		Must(t, c.Send(Query(healthCheck+", pg_sleep(600)")))
	}
	g.Eventually(len(clients), "wait_event = 'PgSleep'")
	g.Set(`failover_max_reconnect = "2s"`)
	Must(t, g.Nodes[0].Kill())
	for c, want := range clients {
		Should(t, c.Expect(want))
	}
}

// With failover_enabled = false, the check of the names does not wait for a failover.
func TestLostBuiltinsFailSoonWithoutFailover(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{})
	g.Set(`session_isolation = "text"`) // A copy of the catalog would make the check needless.
	g.Set("failover_enabled = false")
	g.Set(`failover_max_reconnect = "1h"`)
	c := MustLogin(t, g.Session())
	Must(t, c.Send(Query(healthCheck+", pg_sleep(600)")))
	g.Eventually(1, "wait_event = 'PgSleep'")
	Must(t, g.Nodes[0].Kill())
	Should(t, c.Expect("E[08007] EOF"))
}

// The session ends because it has lost its connection, and the cancel must not hide that.
func TestCancelWhileTheBuiltinsOfALostSessionAreChecked(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", `catalog_interval = "1h"`)
	c := MustLogin(t, l.Session())
	l.KnowsCatalog(c)
	Must(t, c.Send(Query("SELECT pg_sleep(600)")))
	l.Eventually(1, "wait_event = 'PgSleep'")

	// The pause keeps the check of the function's name waiting for a connection.
	Must(t, l.Console().Send(Query("PAUSE session")))
	Await(t, "the pause", func() bool {
		return slices.ContainsFunc(l.Rows("SHOW DATABASES"), func(r product.Row) bool { return r["paused"] == "1" })
	})
	l.Terminate()
	l.Waiting(1)
	Must(t, c.Cancel(l.Pooler.Addr))
	Should(t, c.Expect("E[08006] EOF"))
	l.Command("RESUME session")
}
