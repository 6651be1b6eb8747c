package sqltext

import "testing"

func TestMayWrite(t *testing.T) {
	reads := []string{
		"", "SELECT 1", "(SELECT 1) UNION (TABLE t)", "select count(*), pg_sleep(1), now() from t where a in (1, 2)",
		"SELECT pg_catalog.pg_is_in_recovery(), inet_server_port(), current_setting('x')", "SELECT 'insert', \"update\", t.delete FROM t -- merge",
		"WITH r(a) AS (SELECT 1) SELECT * FROM r", "BEGIN; SET LOCAL a.b = 1; SHOW a.b; SELECT 1; COMMIT;", "ROLLBACK TO s",
		"DECLARE c CURSOR FOR SELECT 1; FETCH ALL FROM c", "EXPLAIN (ANALYZE) SELECT 1", "COPY t TO STDOUT", "COPY (SELECT a FROM t) TO STDOUT",
		"WAIT FOR LSN '0/1' WITH (NO_THROW)",
	}
	writes := []string{
		"INSERT INTO t VALUES (1)", "SELECT 1; DELETE FROM t", "TRUNCATE t", "CREATE TABLE t ()", "NOTIFY c", "CALL p()", "DO $$BEGIN END$$", "EXECUTE s",
		"SELECT f()", "SELECT * FROM s.count(1)", `SELECT "F"()`, "SELECT nextval('s')", `SELECT pg_catalog."setval"('s', 1)`, "SELECT LO_CREATE(0)",
		"WITH w AS (UPDATE t SET a = 1 RETURNING a) TABLE w", "SELECT 1 INTO t", "EXPLAIN ANALYZE INSERT INTO t VALUES (1)", "EXPLAIN ANALYZE SELECT f()",
		"DECLARE c CURSOR FOR SELECT f()", "COPY t FROM STDIN", "COPY t (a) FROM '/f'", "COPY (SELECT f()) TO STDOUT", "VALUES (f())",
		"COMMIT PREPARED 'x'", "PREPARE TRANSACTION 'x'", "REPACK t",
	}
	for want, texts := range map[bool][]string{false: reads, true: writes} {
		for _, sql := range texts {
			text := []byte(sql + "\x00")
			facts := Analyze(text, nil)
			if got := MayWrite(text, facts); got != want {
				t.Errorf("%s: %t", sql, got)
			}
			if n := testing.AllocsPerRun(1, func() { MayWrite(text, facts) }); n != 0 {
				t.Errorf("%s: %v allocations", sql, n)
			}
		}
	}
}
