package sqltext

import (
	"fmt"
	"testing"
)

func TestFindSignalTargets(t *testing.T) {
	for sql, want := range map[string]string{
		"SELECT pg_terminate_backend(7, 1000), pg_cancel_backend($2::int)":                      "{[7] [2] false}",
		"SELECT pg_cancel_backend(pg_catalog.pg_backend_pid())":                                 "{[] [] false}",
		"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid <> 7 LIMIT 8":            "{[] [] true}",
		"SELECT pg_cancel_backend(pid) FROM pg_locks WHERE pid = ANY ('{7}'::int[]) AND id = 8": "{[{7}] [] true}",
		"DO $$BEGIN EXECUTE 'SELECT pg_cancel_backend(7)'; END$$":                               "{[7] [] false}",
		"GRANT EXECUTE ON FUNCTION pg_cancel_backend(int) TO dba":                               "{[] [] false}",
		"CREATE PROCEDURE p() BEGIN ATOMIC SELECT 1; SELECT pg_cancel_backend(7); END":          "{[] [] false}",
	} {
		if got := fmt.Sprint(FindSignalTargets([]byte(sql), false)); got != want {
			t.Errorf("%s: got %s, want %s", sql, got, want)
		}
	}
}

func TestTablesMatchedWithPID(t *testing.T) {
	for sql, want := range map[string]string{
		"FROM jobs NATURAL JOIN pg_stat_activity":                                                "[jobs]",
		"DO $$BEGIN PERFORM FROM pg_locks l, app.jobs WHERE owner = l.pid; END$$":                "[jobs]",
		"FROM pg_stat_activity WHERE datname IN (SELECT name FROM copies) AND pid <> 7":          "[]",
		"WITH b(pid) AS (SELECT pid FROM pg_locks) SELECT a, c FROM b JOIN pg_locks USING (pid)": "[]",
		"FROM pg_locks, LATERAL unnest(f(a, b)) AS u(x, y) WHERE pid = x ORDER BY a, b":          "[]",
		"WHERE pid = ANY (f(7)) AND extract(epoch FROM age) > 1 AND a IS DISTINCT FROM b":        "[]",
	} {
		if got := fmt.Sprint(TablesMatchedWithPID([]byte(sql))); got != want {
			t.Errorf("%s: got %s, want %s", sql, got, want)
		}
	}
}

func TestFindSystemMentions(t *testing.T) {
	for sql, want := range map[string]Traits{
		"_ pg_ SELECT a_b, pg_backend_pids":                             0,
		"SELECT PG_BACKEND_PID()":                                       ReportsProcessID,
		"SELECT FROM pg_locks WHERE pid <> pg_catalog.pg_backend_pid()": ListsProcesses,
		"DO $$BEGIN EXECUTE $x$TABLE pg_prepared_statements$x$; END$$":  ListsPreparedStatements,
	} {
		if got := FindSystemMentions([]byte(sql)); got != want {
			t.Errorf("%s: got %b, want %b", sql, got, want)
		}
	}
}
