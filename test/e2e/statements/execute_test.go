package statements

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

func TestSQLExecutesADriversStatement(t *testing.T) {
	t.Parallel()
	const ofSqlx = "EXPLAIN (VERBOSE, FORMAT JSON) EXECUTE sqlx_s_1(NULL)"
	requests := [][]pgproto3.FrontendMessage{
		Script(Query("SET plan_cache_mode = force_generic_plan")), // A copy does not count earlier executions towards a generic plan.
		Script(Parse("sqlx_s_1", "SELECT $1::int + 1"), DescribeStatement("sqlx_s_1"), Sync),
		Script(Parse("sqlx_s_2", ofSqlx), DescribeStatement("sqlx_s_2"), Sync),
		Once("sqlx_s_2"),
		Script(Parse("outer", "EXECUTE sqlx_s_1(5)"), Sync),
		Script(Query("SET DateStyle = German")), // The statements must be parsed again.
		Script(DescribeStatement("outer"), Sync),
		Once("outer"),
		Script(Parse("Set", "SELECT set_config('app.tenant', $1, false)"), Run(`EXECUTE "Set"('1')`), Sync),
		Script(Parse("plans", "SELECT set_config('work_mem', '3MB', false)"), Parse("runs", "EXECUTE plans"), Once("runs")),
		Script(Parse("write", "INSERT INTO w VALUES (1)"), Sync),
	}
	for _, form := range []func(string) []pgproto3.FrontendMessage{
		func(sql string) []pgproto3.FrontendMessage { return Script(Query(sql)) },
		func(sql string) []pgproto3.FrontendMessage { return UnnamedRequest(sql) },
	} {
		for _, sql := range []string{
			"SHOW work_mem", "SHOW app.tenant",
			"execute SQLX_S_1 (1);", "EXECUTE sqlx_s_1", "EXECUTE missing", "EXECUTE write", "EXPLAIN VERBOSE EXECUTE sqlx_s_1(1)",
			"EXPLAIN (ANALYZE, TIMING off, SUMMARY off, BUFFERS off) EXECUTE sqlx_s_1(1)",
			"BEGIN", "CREATE TEMP TABLE t (a) AS EXECUTE sqlx_s_1(2) WITH DATA", "TABLE t", "EXPLAIN CREATE TEMP TABLE u AS EXECUTE sqlx_s_1(2)",
			"SELECT 1/0", "EXECUTE sqlx_s_1(1)", "ROLLBACK",
		} {
			requests = append(requests, form(sql))
		}
	}
	requests = append(requests, Script(Query("SELECT 1/0"), Query("EXECUTE write"), Query("EXECUTE sqlx_s_1(1)")),
		Script(Query("BEGIN"), Query("EXECUTE sqlx_s_1(1)"), CloseStatement("sqlx_s_1"), Sync, Query("EXECUTE sqlx_s_1(1)"), Query("ROLLBACK")),
		Script(Query("BEGIN"), Query("EXECUTE write")))

	for _, options := range []string{"", "resolve_commits = true\ndefer_begin = true\nprepare_unnamed = true"} {
		l := NewLab(t, "", "default_pool_size = 1", options)
		l.SQL("CREATE TABLE w (a int)", "GRANT ALL ON w TO PUBLIC")
		direct, through, other := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
		for _, request := range requests {
			want, err := direct.Exchange(countRequests(request), request...)
			Must(t, err)
			Must(t, through.Hold(Conversation{{request, want}}), options, request[0])
			if strings.HasSuffix(want, "Z[I]") {
				other.Says(t, "E[26000] Z[I]", Query("EXECUTE sqlx_s_1(1)"))
			}
		}
		through.Terminate()
		other.Says(t, "E[26000] Z[I]", Query("EXECUTE write"))
		other.Asks(t, "SELECT count(*) FROM w", "6")
	}
}

func countRequests(messages []pgproto3.FrontendMessage) (n int) {
	for _, m := range messages {
		switch m.(type) {
		case *pgproto3.Query, *pgproto3.Sync:
			n++
		}
	}
	return n
}
