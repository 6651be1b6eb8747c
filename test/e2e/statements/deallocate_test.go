package statements

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// deallocatingQueries are sent by a client that has prepared the statements a, b and "C c" with a Parse. Each element of a case is one write.
var deallocatingQueries = map[string][]any{
	"as psqlODBC does":            {"BEGIN", `SAVEPOINT s;DEALLOCATE "a";RELEASE s`, Script(Parse("a", "SELECT 4"), Once("a")), "COMMIT"},
	"first":                       {"DEALLOCATE a; SELECT 1"},
	"last":                        {`SELECT 1; /* ; */ deallocate PREPARE "C c";`},
	"several":                     {"DEALLOCATE B;; SELECT 'DEALLOCATE a'; DEALLOCATE \"C c\""},
	"twice":                       {"DEALLOCATE a; DEALLOCATE a; DEALLOCATE b"},
	"an error before":             {"SELECT 1/0; DEALLOCATE a", "DEALLOCATE b; SELECT 2"},
	"an error between":            {"DEALLOCATE a; SELECT 1/0; DEALLOCATE b"},
	"a syntax error":              {"DEALLOCATE a; SELEC"},
	"a rollback":                  {"BEGIN; DEALLOCATE a; ROLLBACK; DEALLOCATE b"},
	"an unknown name":             {"DEALLOCATE a; DEALLOCATE unknown; DEALLOCATE b"},
	"only an unknown name":        {"SELECT 1; DEALLOCATE unknown"},
	"a failed transaction":        {"BEGIN; SELECT 1/0", "SAVEPOINT s; DEALLOCATE a; RELEASE s", "ROLLBACK"},
	"a failed transaction ends":   {"BEGIN; SELECT 1/0", "ROLLBACK; DEALLOCATE a"},
	"back to a savepoint":         {"BEGIN; SAVEPOINT s; SET LOCAL search_path = x; SELECT 1/0", "ROLLBACK TO s; DEALLOCATE a", "COMMIT"},
	"again after an error":        {"BEGIN; SAVEPOINT s; SELECT 1/0; DEALLOCATE a; DEALLOCATE b", "ROLLBACK TO s; DEALLOCATE a", "DEALLOCATE b", "COMMIT"},
	"closed after an error":       {"BEGIN; SELECT 1/0; DEALLOCATE a", Script(CloseStatement("a"), Sync), "ROLLBACK; DEALLOCATE a"},
	"executed after an error":     {"BEGIN; SAVEPOINT s; SELECT 1/0; DEALLOCATE a", "ROLLBACK TO s", "EXECUTE a", Once("a"), "COMMIT"},
	"executed before":             {"BEGIN", "EXECUTE a", "DEALLOCATE a; COMMIT"},
	"all":                         {"SELECT 1; DEALLOCATE ALL; SELECT 1/0"},
	"all is not reached":          {"DEALLOCATE a; SELECT 1/0; DEALLOCATE PREPARE ALL"},
	"one and then all":            {"DEALLOCATE a; DEALLOCATE ALL"},
	"all and then one":            {"DEALLOCATE ALL; DEALLOCATE a"},
	"beside a statement of SQL":   {"PREPARE p AS SELECT 5", "DEALLOCATE p; DEALLOCATE b; EXECUTE p"},
	"SQL takes the name":          {"DEALLOCATE a; PREPARE a AS SELECT 5; EXECUTE a", Once("a"), "DEALLOCATE a; DEALLOCATE b"},
	"SQL finds the name taken":    {"PREPARE a AS SELECT 5; DEALLOCATE a"},
	"its table is gone":           {"CREATE TEMP TABLE t ()", Script(Parse("t", "TABLE t"), Sync), "DROP TABLE t", "DEALLOCATE t; DEALLOCATE a"},
	"no snapshot before its turn": {"BEGIN", "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; DEALLOCATE a", "COMMIT"},
	"after a reset":               {"SET work_mem = 99; RESET ALL; DEALLOCATE a; SHOW work_mem"},
	"the unnamed statement goes":  {Script(Parse("", "SELECT 6"), Sync), "DEALLOCATE a; DEALLOCATE b", Once("")},
	"before a COPY": {
		Script(Query("DEALLOCATE a; COPY copied FROM STDIN; DEALLOCATE b"), CopyData("1\n"), CopyDone, Once("b")),
	},
	"in a pipeline": {
		Script(Query("SELECT 1; DEALLOCATE a"), Parse("a", "SELECT 4"), Query("DEALLOCATE a; DEALLOCATE b"), Query("DEALLOCATE b"), Once("b")),
	},
	"after a query that fails the transaction": {
		Script(Query("BEGIN; SELECT 1/0"), Query("DEALLOCATE a; SELECT 1"), Query("ROLLBACK; RESET ALL; DEALLOCATE b")),
	},
	"skipped": {Script(Divide, Query("DEALLOCATE a; DEALLOCATE b"), Sync)},
	// The server refuses this name in any message, so it also fails the messages that Fencepost puts in front of the query.
	"a name in another encoding": {
		"SET client_encoding = LATIN1", Script(Parse("\xe9", "SELECT 7"), Sync), "BEGIN; SET LOCAL client_encoding = UTF8",
		Script(Query("DEALLOCATE a; DEALLOCATE \"\xe9\""), Query("ROLLBACK")), Once("\xe9"),
	},
}

// The server is the specification: of the answers, and of the statements that the client has afterwards.
func TestDeallocateAmongOtherStatements(t *testing.T) {
	t.Parallel()
	for _, setup := range []struct{ version, setting string }{{"12", "resolve_commits = true"}, {"18", DeferBegin}} {
		l := NewLab(t, setup.version, "default_pool_size = 1", setup.setting)
		l.SQL("CREATE TABLE copied (n int)", "GRANT ALL ON copied TO PUBLIC")
		other := MustLogin(t, l.Transaction())
		other.Says(t, "1 Z[I]", Parse("a", "SELECT 1"), Sync)
		for name, writes := range deallocatingQueries {
			t.Run(setup.version+", "+name, func(t *testing.T) {
				direct := MustLogin(t, l.Direct(), "options", "-c work_mem=77")
				defer direct.Terminate()
				through := MustLogin(t, l.Transaction(), "options", "-c work_mem=77")
				defer through.Terminate()
				compare := func(write any) {
					t.Helper()
					if sql, isQuery := write.(string); isQuery {
						write = Query(sql)
					}
					messages := Script(write)
					want, err := direct.Exchange(countReadies(name, messages), messages...)
					Must(t, err)
					through.Says(t, want, messages...)
				}
				compare(Script(Parse("a", "SELECT 1"), Parse("b", "SELECT 2"), Parse("C c", "SELECT 3"), Sync))
				for _, write := range writes {
					compare(write)
				}
				stranger := MustLogin(t, l.Transaction())
				defer stranger.Terminate()
				stranger.Asks(t, `SELECT count(*) FROM pg_prepared_statements WHERE name !~ '^fencepost'`, "0")
				other.Says(t, "2 D[1] C[SELECT 1] Z[I]", Once("a")...)
				for i, statement := range []string{"a", "b", "C c"} {
					compare(Once(statement))
					compare(Script(Parse(statement, fmt.Sprint("SELECT ", 10+i)), Once(statement)))
				}
			})
		}
	}
}

// countReadies returns how many ReadyForQuery messages answer a write of the named case.
func countReadies(name string, messages []pgproto3.FrontendMessage) (count int) {
	for _, m := range messages {
		switch m.(type) {
		case *pgproto3.Sync:
			count++
		case *pgproto3.Query:
			if name != "skipped" {
				count++
			}
		}
	}
	return count
}

// EXECUTE finds the driver's statement only as a query of its own. Beside a DEALLOCATE it must not seem to have run.
func TestExecuteBesideDeallocateFails(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "")
	c := MustLogin(t, l.Transaction())
	c.Says(t, "1 Z[I]", Parse("a", "SELECT $1::text"), Sync)
	for _, execute := range []string{"EXECUTE a", "EXECUTE a('x')", "EXECUTE a(NULL)", "DO $$BEGIN EXECUTE 'EXECUTE a(NULL)'; END$$"} {
		got, err := c.Exchange(1, Query(execute+"; DEALLOCATE a"))
		if Must(t, err); !strings.HasPrefix(got, "E[") {
			t.Errorf("%s: got %s, want an error", execute, got)
		}
	}
	c.Says(t, "2 D[x] C[SELECT 1] Z[I]", Once("a", "x")...)
}
