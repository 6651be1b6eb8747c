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
