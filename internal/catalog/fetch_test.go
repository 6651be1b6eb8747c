package catalog

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/test/kit/fakecatalog"
)

const furniture = `CREATE TABLE t (id serial PRIMARY KEY, a int CHECK (a > 0), b text); CREATE INDEX ON t (lower(b)); CREATE TABLE u (a int);
	CREATE TABLE whole (a int) PARTITION BY LIST (a); CREATE DOMAIN d AS int; CREATE MATERIALIZED VIEW m AS SELECT 1 AS a; CREATE UNIQUE INDEX ON m (a);
	CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN SET app.x = 1; RETURN NULL; END'; CREATE VIEW v AS SELECT * FROM t;
	CREATE TRIGGER f AFTER INSERT ON t EXECUTE FUNCTION f(); CREATE POLICY p ON t USING (a > 0);`

func checkFingerprint(s *server) {
	s.exec(furniture)
	c := s.look(nil)
	for _, sql := range []string{
		"INSERT INTO t (a) VALUES (1)", "TRUNCATE t RESTART IDENTITY", "VACUUM (FREEZE, ANALYZE) t, pg_proc, pg_class, pg_type", "VACUUM FULL t, pg_proc",
		"REINDEX TABLE t", "CLUSTER t USING t_pkey", "REFRESH MATERIALIZED VIEW m", "REFRESH MATERIALIZED VIEW CONCURRENTLY m", "GRANT ALL ON t TO PUBLIC",
		`CREATE TEMP TABLE x (id serial PRIMARY KEY, i int GENERATED ALWAYS AS IDENTITY (CACHE 5), a d CHECK (a > 0), b text); CREATE INDEX ON x (lower(b));
		CREATE TRIGGER f AFTER INSERT ON x EXECUTE FUNCTION f(); CREATE POLICY p ON x USING (true); CREATE TEMP VIEW y AS SELECT * FROM x;
		CREATE FUNCTION pg_temp.g(d) RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE DOMAIN pg_temp.e AS int CHECK (VALUE > 0);
		CREATE TEMP TABLE z () INHERITS (u); CREATE TEMP TABLE w (a int) PARTITION BY LIST (abs(a))`,
		"DISCARD TEMP",
	} {
		if s.exec(sql); s.look(c) != c || len(s.sent) != 1 {
			s.Errorf("the fingerprint has changed with %s", sql)
			c = s.look(c)
		}
	}
	for _, sql := range []string{
		"CREATE OR REPLACE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN SET app.y = 1; RETURN NULL; END'", "ALTER FUNCTION f RENAME TO g",
		"ALTER TABLE t DISABLE TRIGGER f", "ALTER TABLE t ENABLE TRIGGER f", "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "ALTER POLICY p ON t USING (true)",
		"ALTER TABLE u ALTER a SET DEFAULT 1", "ALTER TABLE u ALTER a DROP DEFAULT, ALTER a SET NOT NULL", "ALTER TABLE u ALTER a ADD GENERATED ALWAYS AS IDENTITY",
		"ALTER TABLE u ALTER a DROP IDENTITY", "ALTER TABLE whole ATTACH PARTITION u DEFAULT", "ALTER TABLE whole DETACH PARTITION u",
		"ALTER TABLE u ALTER a TYPE d", "ALTER DOMAIN d ADD CHECK (true)", "ALTER DOMAIN d SET DEFAULT 1", "ALTER TABLE u RENAME TO w",
		"CREATE OR REPLACE VIEW v AS SELECT * FROM t WHERE true", "CREATE INDEX ON t (a) WHERE a > 1", "ALTER SEQUENCE t_id_seq CACHE 2",
		"ALTER TABLE w ADD FOREIGN KEY (a) REFERENCES t", "ALTER EXTENSION plpgsql ADD FUNCTION g",
	} {
		s.exec(sql)
		next := s.look(c)
		if next == c || next.LoginSettingsDigest != c.LoginSettingsDigest {
			s.Errorf("the fingerprint is the same after %s", sql)
		}
		c = next
	}
	if !c.MayHaveCachedSequences() {
		s.Error("the sequence with a cache is not seen")
	}
	s.exec("CREATE ROLE fingerprint", "ALTER ROLE fingerprint IN DATABASE template1 SET app.x = 1")
	if s.look(c) != c {
		s.Error("another database's settings count")
	}
	for _, sql := range []string{"ALTER ROLE fingerprint SET app.x = 1", "ALTER DATABASE " + s.name + " SET app.x = 1", "ALTER ROLE fingerprint SET app.x = 2"} {
		s.exec(sql)
		next := s.look(c)
		if next.LoginSettingsDigest == c.LoginSettingsDigest || len(s.sent) != 1 {
			s.Errorf("after %s: %s, was %s, in %d queries", sql, next.LoginSettingsDigest, c.LoginSettingsDigest, len(s.sent))
		}
		c = next
	}
}

// checkBorrowed looks on a connection with the worst that a client may have left, while another holds locks on all tables.
func checkBorrowed(s *server) {
	s.exec(furniture, `CREATE FUNCTION "größe"() RETURNS void LANGUAGE sql AS 'SET app.z = ''日本語\''; -- 日本語'`, "CREATE ROLE nobody",
		`CREATE SCHEMA trap; GRANT ALL ON SCHEMA trap TO PUBLIC; CREATE TABLE trap.pg_proc ();
		CREATE FUNCTION trap.eq(oid, int) RETURNS bool LANGUAGE sql AS 'SELECT 1 / 0 = 1'; CREATE OPERATOR trap.>= (function = trap.eq, leftarg = oid, rightarg = int)`)
	want := s.look(nil)
	other := connect(s.T, s.node, s.name)
	other.exec("BEGIN; LOCK t, u, whole, v; DROP MATERIALIZED VIEW m; DROP FUNCTION f CASCADE")
	s.exec(`CREATE TEMP TABLE pg_class (); SET ROLE nobody; SET search_path = pg_temp, trap, pg_catalog; SET default_transaction_isolation = serializable;
		SET default_transaction_deferrable = on; SET quote_all_identifiers = on; SET array_nulls = off;
		SET enable_seqscan = off; SET enable_hashagg = off; SET work_mem = 64; SET jit_above_cost = 0; SET transform_null_equals = on;
		SET client_encoding = LATIN1; SET lock_timeout = 1`)
	if !s.isAtLeast("19") { // From then on it is always on.
		s.exec("SET standard_conforming_strings = off")
	}
	const settings = "SELECT string_agg(name || setting, ' ') FROM pg_settings"
	before := s.exec(settings)
	got := s.look(nil)
	if s.look(got) != got || s.look(want) != want || !slices.Equal(got.StatefulCode(), want.StatefulCode()) || len(got.StatefulCode()) != 2 {
		s.Errorf("got  %v\nwant %v", got.StatefulCode(), want.StatefulCode())
	}
	for _, name := range []string{"größe", "gr\xf6\xdfe", "\"GR\xd6\xdfE\"", "\x83\x5c"} {
		if r := got.IndirectEffectsOf([]byte("SELECT " + name + "()")); r.Flags&SetsNamedSettings == 0 {
			s.Errorf("%q reaches %v", name, r)
		}
	}
	if s.exec(settings) != before {
		s.Error("the look has changed settings")
	}
	other.exec("ROLLBACK", "REVOKE SELECT ON pg_trigger FROM PUBLIC")
	if _, err := s.try(got); !errors.Is(err, ErrFetch) || !strings.Contains(err.Error(), "pg_trigger") {
		s.Errorf("without the right to read: %v", err)
	}
}

func checkStandby(t *testing.T, cluster *pgcluster.Cluster) {
	primary := newDatabase(t, cluster.Primary(), "replayed")
	primary.exec(furniture)
	if err := cluster.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	s := connect(t, cluster.Standbys()[0], "replayed")
	s.exec("SET default_transaction_isolation = serializable") // which a standby refuses
	c := s.look(nil)
	if got := c.IndirectEffectsOf([]byte("INSERT INTO v DEFAULT VALUES")).String(); got != "replaceable,sets,draws app.x" || s.look(c) != c {
		t.Errorf("on a standby: %s", got)
	}
}

// checkBodies: only what has changed is fetched, unless the last catalog is that of another server.
func checkBodies(s *server) {
	const long = 100_000
	s.exec("CREATE FUNCTION long() RETURNS void LANGUAGE sql AS 'LISTEN x --" + strings.Repeat("x", long) + "'")
	c := s.look(nil)
	all := s.sent[0]
	s.exec("CREATE FUNCTION short() RETURNS void LANGUAGE sql AS 'SELECT long()'")
	reaches := func(want string) {
		s.Helper()
		if got := c.IndirectEffectsOf([]byte("SELECT short()")).String(); got != want {
			s.Errorf("got %s, want %s", got, want)
		}
	}
	if c = s.look(c); s.sent[1] > all-long/2 {
		s.Errorf("%d bytes, and %d at first", s.sent[1], all)
	}
	reaches("replaceable,keeps")
	c.snapshot.server.started = "another server's"
	if s.look(c) != c {
		s.Error("an equal copy of the database counts as changed")
	}
	s.exec("CREATE TABLE t ()")
	c = s.look(c)
	if s.sent[1] < all {
		s.Errorf("%d bytes from another server, and %d at first", s.sent[1], all)
	}
	reaches("replaceable,keeps")

	_, _, err := Fetch(connect(s.T, s.node, s.name), nil, FetchOptions{MaxBytes: 10 * long})
	if !errors.Is(err, ErrTooLarge) {
		s.Errorf("with a source that is too long: %v", err)
	}
}

func checkOIDs(s *server) {
	s.exec(`CREATE DOMAIN d AS int CHECK (pg_try_advisory_lock(1)); CREATE FUNCTION f() RETURNS void LANGUAGE sql AS 'SET app.x = 1'`)
	c := s.look(nil)
	for name, want := range map[string]string{"f": "replaceable,sets app.x", "lo_open": "", "setseed": "sticks", "set_config": "sets_local,sets_computed"} {
		if got := c.FastPathCallEffects(parseUintOrZero([]byte(s.exec("SELECT '" + name + "'::regproc::oid")))).String(); got != want {
			s.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	if got := c.ParameterTypeEffects(parseUintOrZero([]byte(s.exec("SELECT 'd[]'::regtype::oid")))); got.Flags != ChangesSessionObjects|MayTakeSessionLock|callsAdvisoryLock || c.FastPathCallEffects(1<<30).Flags&RunsOpaqueCode == 0 {
		s.Errorf("an array of a domain: %v; an unknown function: %v", got, c.FastPathCallEffects(1<<30))
	}
	if got := c.UnionOfAllEffects().String(); got != "replaceable,sets,sets_local,sets_any,keeps app.x" {
		s.Errorf("all: %s", got)
	}
}

func TestAnswersThatAreNone(t *testing.T) {
	for _, rows := range []fakecatalog.Rows{{}, {"F|1|0"}, {"Z|7"}, {"F", "Z|7"}} {
		if _, _, err := Fetch(rows, nil, FetchOptions{}); !errors.Is(err, ErrFetch) {
			t.Errorf("%q: %v", rows, err)
		}
	}
}
