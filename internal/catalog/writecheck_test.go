package catalog

import "testing"

func accessOf(c *Catalog, texts ...string) WriteVerdict {
	judge := c.NewWriteChecker(true)
	for _, sql := range texts {
		judge.AddStatements([]byte(sql))
	}
	return judge.Verdict()
}

// A pipeline has its BEGIN and its COMMIT in messages of their own.
func TestAccessOfSeveralTexts(t *testing.T) {
	if got := accessOf(nil, "BEGIN READ ONLY", "SELECT pg_sleep(9)", "COMMIT"); got != ReadOnly {
		t.Errorf("a read: %d", got)
	}
	if got := accessOf(nil, "BEGIN", "DELETE FROM t", "SELECT 1", "COMMIT"); got != MayWrite {
		t.Errorf("a write: %d", got)
	}
}

func TestAccessWithoutACatalog(t *testing.T) {
	for want, texts := range map[WriteVerdict][]string{
		ReadOnly: {
			"SELECT 1", "SELECT pg_sleep(60)", "select pg_advisory_xact_lock(1);", "(VALUES (now()))", "/* a comment */ SELECT 1; SHOW work_mem;; SELECT 2",
			"SET LOCAL work_mem = '1MB'; SELECT count(*) FROM generate_series(1, 10)", "SELECT 'INSERT INTO t'", "SELECT 1\x00; DELETE FROM t",
			"BEGIN READ ONLY; SELECT pg_sleep(60); COMMIT", "EXPLAIN ANALYZE SELECT pg_sleep(60)", "EXPLAIN (SELECT 1)",
		},
		ProbablyReadOnly: {
			"START TRANSACTION; SELECT * FROM t; END", "EXPLAIN (ANALYZE, BUFFERS) SELECT * FROM t",
			"SELECT * FROM t", "TABLE t", "SELECT n FROM s.t JOIN u USING (n) WHERE n IN (1, 2) FOR UPDATE", "WITH x AS (SELECT * FROM t) SELECT * FROM x",
		},
		MayWrite: {
			"BEGIN; DELETE FROM t; COMMIT", "BEGIN; ROLLBACK; COMMIT PREPARED 'x'", "EXPLAIN (ANALYZE) EXECUTE s", "EXPLAIN ANALYZE SELECT 1 INTO t",
			"EXPLAIN ANALYZE WITH d AS (DELETE FROM t) SELECT 1", "EXPLAIN (", "EXPLAIN ANALYZE CREATE TABLE u AS SELECT 1",
			"INSERT INTO t VALUES (1)", "COMMIT", "CALL p()", "DO $$BEGIN END$$", "EXECUTE s", "EXPLAIN ANALYZE DELETE FROM t", "SELECT 1; DELETE FROM t",
			"SELECT 1; COMMIT", "WITH i AS (INSERT INTO t VALUES (1)) SELECT 1", "WITH u AS (UPDATE t SET n = 1) SELECT 1", "WITH d AS (DELETE FROM t) SELECT 1",
			"WITH x AS (SELECT 1) UPDATE t SET n = 1", "WITH x AS (SELECT 1) MERGE INTO t USING x ON true WHEN MATCHED THEN DELETE", "SELECT 1 INTO t",
			"SELECT f()", "SELECT * FROM f()", `SELECT "F"(1)`, "SELECT public.lower('x')", "SELECT nextval('s')", "SELECT pg_notify('c', '')",
			"SELECT lo_unlink(1)", "SELECT pg_sleep(1), query_to_xml('SELECT f()', true, true, '')", `SELECT '\'; DELETE FROM t; --'`,
		},
	} {
		for _, sql := range texts {
			if got := accessOf(nil, sql); got != want {
				t.Errorf("%q: %d, want %d", sql, got, want)
			}
		}
	}
}

// checkAccess judges calls of functions by their volatility, also where one is hidden in another or in a view.
func checkAccess(s *server) {
	s.exec(`CREATE TABLE t (n int);
		CREATE FUNCTION reads() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM t';
		CREATE FUNCTION writes() RETURNS int LANGUAGE sql AS 'INSERT INTO t VALUES (1) RETURNING n';
		CREATE FUNCTION hides() RETURNS int STABLE LANGUAGE sql AS 'SELECT writes()';
		CREATE FUNCTION extension_reads() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM t';
		CREATE FUNCTION extension_writes() RETURNS void LANGUAGE sql AS 'UPDATE t SET n = 1';
		ALTER EXTENSION plpgsql ADD FUNCTION extension_reads;
		ALTER EXTENSION plpgsql ADD FUNCTION extension_writes;
		CREATE VIEW reading AS SELECT reads();
		CREATE VIEW writing AS SELECT hides()`)
	c := s.look(nil)
	for sql, want := range map[string]WriteVerdict{
		"TABLE t":         ProbablyReadOnly,
		"SELECT reads()":  ProbablyReadOnly,
		"TABLE reading":   ProbablyReadOnly,
		"SELECT writes()": MayWrite,
		"SELECT hides()":  MayWrite,
		"TABLE writing":   MayWrite,

		"SELECT extension_reads()":  ProbablyReadOnly,
		"SELECT extension_writes()": MayWrite,
	} {
		if got := accessOf(c, sql); got != want {
			s.Errorf("%q: %d, want %d", sql, got, want)
		}
	}
}
