package recovery

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
)

// In these tests a statement that works without resolve_commits must work with it.

// sameAsDirect checks that a script gets the answers of a direct connection in both protocols, with and without sharing.
func (l *resolveLab) sameAsDirect(statements ...string) {
	l.T.Helper()
	for _, style := range []string{"simple", "extended"} {
		writes := requestsOf(statements, style)
		want := transcript(MustLogin(l.T, l.Direct()), l.T, writes)
		for _, at := range []Place{l.Transaction(), l.Session()} {
			c := MustLogin(l.T, at)
			Check(l.T, fmt.Sprintf("%s mode, %s: %q", at.Name, style, statements), transcript(c, l.T, writes), nil, want)
			c.Terminate()
		}
	}
}

// A single statement reaches the server in the extended protocol, whose answers differ in these cases.
func TestResolveKeepsTheAnswersOfAQuery(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, unnoticedSchema)
		l.sameAsDirect(
			"SELECT writes('a'), talks()",
			"(SELECT writes('a'), talks())",
			"SELECT 1 / (writes('a') - 1)",
			"WITH w AS (SELECT writes('a')) SELECT talks() FROM w",
			"WITH w AS (SELECT 1) "+insertMark+" RETURNING talks()",
			"WITH w AS ("+insertMark+") SELECT talks()",
			"INSERT INTO known VALUES (1) RETURNING n",
			"DELETE FROM marks WHERE false RETURNING talks()",
			"; "+insertMark+" RETURNING current_query();; -- $1",
			"INSERT INTO marks VALUES ('$1;'), ($$;$$) RETURNING mark",
			"PREPARE p AS SELECT writes('a'), talks()", "EXECUTE p", "DEALLOCATE p",
			"SELECT writes('a') AS "+strings.Repeat("x", 70))
		for _, at := range []Place{l.Direct(), l.Transaction(), l.Session()} {
			c := MustLogin(t, at)
			c.Says(t, "E[42P02] Z[I]", Query("INSERT INTO marks VALUES ($1)"))
			c.Does(t, insertMark)
			c.Says(t, "E[26000] Z[I]", Bind("", ""), Execute("", 0), Sync)
		}
	})
}

// The extended protocol discards the rows of a SELECT that a rule adds to a write.
func TestResolveKeepsTheRowsOfARule(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, "CREATE TABLE ruled (n int)", "GRANT ALL ON ruled TO PUBLIC",
			"CREATE RULE also AS ON INSERT TO ruled DO ALSO SELECT new.n",
			"CREATE RULE instead AS ON DELETE TO ruled DO INSTEAD SELECT 2")
		l.sameAsDirect("INSERT INTO ruled VALUES (1)", "; DELETE FROM ruled WHERE false", "WITH w AS (SELECT) DELETE FROM ruled WHERE false",
			"PREPARE p AS INSERT INTO ruled VALUES (3)", "EXECUTE p", "DEALLOCATE p")
	})
}

// The rule is younger than the server connection.
func TestResolveKeepsTheRowsOfANewRule(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18", "GRANT CREATE ON SCHEMA public TO PUBLIC")
	l.sameAsDirect("CREATE TABLE ruled (n int)", "CREATE RULE also AS ON INSERT TO ruled DO ALSO SELECT new.n",
		"INSERT INTO ruled VALUES (1)", "DROP TABLE ruled")
}

// Fencepost does not see this rule being created.
func TestResolveKeepsTheRowsOfAnUnseenRule(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18")
	l.sameAsDirect(insertMark)
	l.SQL("CREATE RULE also AS ON INSERT TO marks DO ALSO SELECT 7", "CREATE RULE instead AS ON UPDATE TO marks DO INSTEAD SELECT 8")
	l.sameAsDirect(insertMark, "INSERT INTO marks VALUES (talks())", "/**/ UPDATE marks SET n = 1", "WITH w AS (SELECT) UPDATE marks SET n = 1")
}

// set_user refuses a transaction block, and from then on refuses set_config().
func TestResolveWithSetUser(t *testing.T) {
	t.Parallel()
	pgcluster.NeedExactly(t, "15") // Only the system's version has the extension.
	options := ServerOptions("15")
	options.Conf["shared_preload_libraries"] = "set_user"
	node := pgcluster.New(t, options).Primary()
	l := &resolveLab{Lab: &Lab{T: t, Node: node, DB: "postgres"}}
	l.SQL(resolveSchema, "CREATE EXTENSION set_user", "GRANT EXECUTE ON FUNCTION set_user(text) TO PUBLIC")
	l.start(Settings{Host: node.Addr()})
	for _, style := range []string{"simple", "extended"} {
		writes := requestsOf([]string{"SELECT set_user('" + AppUser + "')", insertMark + " RETURNING current_user", "SELECT reset_user()",
			"INSERT INTO marks VALUES (set_user('" + AppUser + "'))", "SELECT reset_user()"}, style)
		want := transcript(MustLogin(t, l.Direct()), t, writes)
		Mentions(t, "the direct answers", want, "D["+AppUser+"]")
		Check(t, style, transcript(MustLogin(t, l.Session()), t, writes), nil, want)
	}
}

// aloneSource has a function that refuses a transaction block as TimescaleDB does for a continuous aggregate. Its statement then
// commits at its Execute.
const aloneSource = `#include "postgres.h"
#include "fmgr.h"
#include "access/xact.h"
PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(alone);
Datum alone(PG_FUNCTION_ARGS) { PreventInTransactionBlock(true, "alone"); PG_RETURN_INT32(1); }
`

// newAloneLab has the function alone(), which CREATE MATERIALIZED VIEW calls too.
func newAloneLab(t *testing.T) *resolveLab {
	t.Helper()
	const version = "18"
	pgcluster.NeedExactly(t, version) // The latest version comes without its headers.
	headers, err := exec.Command(filepath.Join(Server(t, version).BinDir, "pg_config"), "--includedir-server").Output()
	Must(t, err)
	dir, err := os.MkdirTemp("", "alone")
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	Must(t, os.Chmod(dir, 0o755))                                      // the server may run as another user
	Must(t, os.WriteFile(filepath.Join(dir, "xlocale.h"), nil, 0o644)) // some builds of the server expect this header of an older C library
	library := filepath.Join(dir, "alone.so")
	compiler := exec.Command("gcc", "-shared", "-fPIC", "-I", dir, "-I", strings.TrimSpace(string(headers)), "-o", library, "-x", "c", "-")
	compiler.Stdin = strings.NewReader(aloneSource)
	output, err := compiler.CombinedOutput()
	Must(t, err, string(output))
	return newResolveLab(t, version, "CREATE FUNCTION alone() RETURNS int LANGUAGE c AS '"+library+"'",
		"CREATE FUNCTION hook() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN PERFORM alone(); END$$",
		"CREATE EVENT TRIGGER hook ON ddl_command_start WHEN tag IN ('CREATE MATERIALIZED VIEW') EXECUTE FUNCTION hook()")
}

func TestResolveStatementsThatRefuseABlock(t *testing.T) {
	t.Parallel()
	l := newAloneLab(t)
	l.sameAsDirect("SELECT talks(), alone()", "INSERT INTO marks VALUES (alone())", "WITH w AS (SELECT) SELECT talks(), alone()",
		insertMark+" RETURNING alone()", "PREPARE p AS SELECT alone()", "EXECUTE p", "DEALLOCATE p",
		"CREATE MATERIALIZED VIEW v AS SELECT talks()", "DROP MATERIALIZED VIEW v", "SELECT alone(); SELECT 1")
}

// These statements commit before their receipt is taken, so "no receipt, no commit" does not hold for them.
func TestResolveStatementsThatCommitAtOnce(t *testing.T) {
	const effects = "SELECT count(*)::text FROM (SELECT mark FROM marks UNION ALL SELECT relname FROM pg_class) AS effects WHERE mark = "
	t.Parallel()
	l := newAloneLab(t)
	const view = `CREATE MATERIALIZED VIEW "@" AS SELECT 1`
	for simple, extended := range map[string]string{"SELECT writes('@'), alone()": "INSERT INTO marks VALUES ('@', alone())", view: view} {
		clients := l.strand([]commitCase{{name: simple, last: Says(simple, "Z[I]")}, {name: extended, last: runsExtended(extended, "Z[I]")}},
			dropsWriteAnswer, dropsCommit, dropsCommitAnswer)
		l.disconnect(clients...)
		for _, c := range clients {
			Mentions(t, c.String(), c.answer(t), "E[08007]")
			Same(t, "effects of "+c.String(), l.Value(effects+"'"+c.mark+"'"), "1")
		}
	}
}

// The commit of a write follows a round trip later, and the server must not count that time as idle.
func TestResolveIsNotIdleInTransaction(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		node, db := NewDatabase(t, version)
		l := &resolveLab{Lab: &Lab{T: t, Node: node, DB: db}}
		l.SQL(resolveSchema)
		network := StartRelay(t, node.Addr())
		l.start(Settings{Host: network.Addr()})
		c := MustLogin(t, l.Session())
		c.Does(t, "SET idle_in_transaction_session_timeout = 1")
		network.SetLate(relay.Late{Min: 50 * time.Millisecond, Max: 50 * time.Millisecond}, relay.Late{})
		Must(t, c.Hold(Conversation{autocommitTurn, runsExtended(insertMark, "C[INSERT 0 1] Z[I]"),
			Says(insertMark+";"+insertMark, "C[INSERT 0 1] C[INSERT 0 1] Z[I]")}))
		c.Asks(t, "SHOW idle_in_transaction_session_timeout", "1ms")
	})
}

// everyForm has a write in each form of exchange.
var everyForm = Conversation{
	autocommitTurn, runsExtended(insertMark, "C[INSERT 0 1] Z[I]"), Says(insertMark+";"+insertMark, "C[INSERT 0 1] C[INSERT 0 1] Z[I]"),
	BeginTurn, markTurn, runsExtended(insertMark, "C[INSERT 0 1] Z[T]"), commitTurn,
	{Script(Run("BEGIN"), Run(insertMark), Run("COMMIT"), Sync), "1 2 C[BEGIN] 1 2 C[INSERT 0 1] 1 2 C[COMMIT] Z[I]"},
	Says("BEGIN;"+insertMark, "C[BEGIN] C[INSERT 0 1] Z[T]"), commitTurn,
}

func TestResolveAfterRevokeOnOpenConnections(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		l.Set("default_pool_size = 1")
		shared, own := MustLogin(t, l.Transaction()), MustLogin(t, l.Session())
		Must(t, shared.Hold(slices.Repeat(everyForm, 20))) // its receipt is prepared now
		for _, function := range []string{"pg_current_wal_insert_lsn", "txid_current_if_assigned", "pg_my_temp_schema"} {
			Must(t, own.Hold(Conversation{BeginTurn}))
			l.SQL("REVOKE ALL ON FUNCTION " + function + " FROM PUBLIC")
			Must(t, own.Hold(Conversation{markTurn, commitTurn}), function)
			Must(t, own.Hold(everyForm), function)
			Must(t, shared.Hold(everyForm), function)
			l.SQL("GRANT ALL ON FUNCTION " + function + " TO PUBLIC")
		}
		Await(t, "the log warns", func() bool { return strings.Contains(l.Pooler.Log(), "the outcome of a lost commit stays unknown") })

		l.SQL("REVOKE ALL ON FUNCTION set_config FROM PUBLIC")
		Must(t, own.Hold(everyForm))
		l.SQL("GRANT ALL ON FUNCTION set_config TO PUBLIC")

		clients := l.strand([]commitCase{simpleWrite}, dropsCommitAnswer)
		l.disconnect(clients...)
		l.judge(clients...)
	})
}

// Nothing can save a transaction whose receipt has failed, but the next try must work.
func TestResolveStepsAsideAfterAFailedReceipt(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		c := MustLogin(t, l.Session())
		Must(t, c.Hold(everyForm))
		l.SQL("ALTER FUNCTION pg_my_temp_schema RENAME TO replaced",
			"CREATE FUNCTION pg_catalog.pg_my_temp_schema() RETURNS oid LANGUAGE plpgsql AS 'BEGIN RAISE query_canceled; END'")
		c.Says(t, "E[57014] Z[I]", Query(insertMark))
		Must(t, c.Hold(everyForm))
	})
}

// A server reports no value that lasts only until the end of a Query. Some drivers would close the connection for this one.
func TestResolveReportsNoLocalSetting(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18")
	c := MustLogin(t, l.Session())
	Must(t, c.Send(Query(insertMark+"; SELECT set_config('DateStyle', 'German', true)")))
	for {
		m, err := c.Next()
		Must(t, err)
		isWrong := m.Type == wire.MsgErrorResponse || m.Type == wire.MsgParameterStatus && strings.Contains(string(m.Body), "German")
		if isWrong {
			t.Errorf("the client got %c %q", m.Type, m.Body)
		}
		if m.Type == wire.MsgReadyForQuery {
			return
		}
	}
}
