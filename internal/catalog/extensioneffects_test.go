package catalog

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/pgcluster"
)

var (
	outside = flag.String("server", "", "URL of an empty database, as superuser, on a server with PostGIS, pgvector, PL/Python or orafce")
	howMany = flag.Int("functions", 0, "measure looks with so many")
)

// install creates those of some extensions that the server has.
func (s *server) install(names []string) (installed []string) {
	for _, name := range names {
		if s.exec("SELECT count(*) FROM pg_available_extensions WHERE name = '"+name+"'") == "1" {
			s.exec(`CREATE EXTENSION IF NOT EXISTS "` + name + `" CASCADE`)
			installed = append(installed, name)
		}
	}
	return installed
}

func (s *server) reaches(c *Catalog, cases ...string) {
	s.Helper()
	for _, line := range cases {
		text, want, _ := strings.Cut(line, " -->")
		if got := c.IndirectEffectsOf([]byte(text)).String(); got != strings.TrimSpace(want) {
			s.Errorf("%s\n     got %s\n    want%s", text, got, want)
		}
	}
}

func checkContrib(s *server) {
	wanted := strings.Fields("autoinc btree_gist citext dblink earthdistance hstore intarray ltree moddatetime pg_trgm pgcrypto postgres_fdw tablefunc unaccent uuid-ossp")
	if installed := s.install(wanted); len(installed) < len(wanted)-2 {
		s.Skipf("of contrib the server has only %v", installed)
	}
	s.exec(`CREATE TABLE t (id int, at timestamp, name citext, place earth); CREATE SEQUENCE s; CREATE INDEX ON t USING gin (name gin_trgm_ops);
		CREATE TRIGGER a BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION autoinc(id, s); CREATE TRIGGER m BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION moddatetime(at);
		CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw`)
	c := s.look(nil)
	s.reaches(c, "SELECT unaccent('a'), 'a=>1'::hstore -> 'a', 'a' % 'b', replace(name, 'a', 'b'), earth_distance(place, ll_to_earth(1, 2)) FROM t -->",
		"UPDATE t SET name = 'a' -->", "INSERT INTO t DEFAULT VALUES --> draws", "SELECT set_limit(0.1) --> sets pg_trgm.similarity_threshold",
		"SELECT dblink_connect('a', '') --> sticks", "SELECT dblink_connect_u('') --> sticks", "SELECT dblink_exec('', '') -->",
		"SELECT * FROM crosstab('') AS c(a int) --> draws,opaque")
	for _, f := range c.StatefulCode() {
		if !slices.Contains([]string{"dblink", "pg_trgm", "postgres_fdw", "tablefunc"}, f.Extension) {
			s.Errorf("suspect: %v", f)
		}
	}
	if c.usesWithEffects&useRead.asSet() != 0 || c.commonEffects.Flags != 0 {
		s.Error("contrib has taken the quick look away")
	}
	s.leavesReadsAlone("SELECT unaccent(name::text), 'a=>1'::hstore -> 'a', replace(name, 'a', 'b'), earth_distance(place, ll_to_earth(1, 2)) FROM t WHERE name % 'a'")
	s.exec("CREATE FOREIGN TABLE far (a int) SERVER far")
	s.reaches(s.look(nil), "TABLE far --> remote", "INSERT INTO far VALUES (1) --> remote", "TRUNCATE far --> remote", "TABLE t -->")
}

func TestOnlyFunctionsThatCreateStatePin(t *testing.T) {
	for _, test := range []struct {
		extension, schema, function, volatility string
		pins                                    bool
	}{
		{"orafce", "plvdate", "version", "v", false}, // Its name also stands for PostgreSQL's own version().
		{"orafce", "dbms_random", "random", "v", false},
		{"orafce", "dbms_random", "seed", "i", true},
		{"orafce", "dbms_output", "put_line", "v", false},
		{"orafce", "dbms_output", "enable", "v", true},
		{"hypopg", "public", "hypopg_reset", "v", false},
		{"hypopg", "public", "hypopg_create_index", "v", true},
		{"hll", "public", "hll_set_defaults", "i", true},
		{"pg_variables", "public", "pgv_set", "v", true},
		{"pgq", "pgq", "register", "v", false},
	} {
		c := readRows(t, FetchOptions{ForStandbyReads: true}, []string{"N|2200|" + test.schema, "L|13|c", "E|16385|" + test.extension, "M|16384|16385",
			"P|16384|" + test.function + "|2200|13|" + test.volatility})
		text := []byte("SELECT " + test.function + "()")
		if got := c.IndirectEffectsOf(text); (got.Flags&LeavesHiddenState != 0) != test.pins {
			t.Errorf("%s of %s: %v", test.function, test.extension, got)
		}
		if test.pins && new(ReadClassifier).Classify(c, text) == StandbySafe {
			t.Errorf("%s of %s may run on a standby", test.function, test.extension)
		}
	}
}

// leavesReadsAlone checks that the installed extensions keep no built-in function or operator from standbys by a namesake, nor some texts.
func (s *server) leavesReadsAlone(texts ...string) {
	s.Helper()
	s.forReads = true
	c, chooser := s.look(nil), new(ReadClassifier)
	s.forReads = false
	for name := range strings.FieldsSeq(builtinNames) {
		if builtinWords.get(lookupHash(name)).primaryReason == StandbySafe {
			texts = append(texts, `SELECT "`+name+`"(a)`)
		}
	}
	for name := range strings.FieldsSeq(s.exec("SELECT string_agg(DISTINCT oprname::text, ' ') FROM pg_operator")) {
		texts = append(texts, "SELECT a "+name+" b")
	}
	for _, text := range texts {
		if got := chooser.Classify(c, []byte(text)); got != StandbySafe {
			s.Errorf("%s: %v", text, got)
		}
	}
}

// TestOtherExtensions needs a server of its own: docs/dev/testing.md.
func TestOtherExtensions(t *testing.T) {
	if *outside == "" {
		t.Skip("needs -server")
	}
	conn, err := pgconn.Connect(t.Context(), *outside)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	s := &server{T: t, conn: conn}
	installed := s.install(append(slices.Clone(statelessExtensions), "orafce"))
	c := s.look(nil)
	for _, f := range c.StatefulCode() {
		t.Log(f)
	}
	s.reaches(c, "SELECT 1 + 1 - 1 = 1, 'a' || 'b', replace(a, b, c) -->")
	for name, cases := range map[string][]string{
		"uuid-ossp": {"SELECT uuid_generate_v4() -->"},
		"vector":    {"SELECT '[1]'::vector(1) <-> '[2]', avg(v), l2_distance(v, v) FROM t -->"},
		"postgis": {"SELECT ST_AsGeoJSON(ST_Transform(ST_Buffer(g::geometry(Point, 4326), 1), 3857)), ST_Union(g), ST_Area(g), ST_Intersection(g, g)," +
			" ST_AsMVT(t), ST_Length(g), ST_SetSRID(ST_MakePoint(1, 2), 4326) FROM t WHERE ST_DWithin(g, g, 1) AND ST_Intersects(g, g) AND g && g -->"},
		"orafce": {"SELECT dbms_output.enable() --> sticks,draws,opaque", "SELECT dbms_output.put_line(version()), random() --> draws,opaque"},
	} {
		if slices.Contains(installed, name) {
			t.Log("checks", name)
			s.reaches(c, cases...)
		}
	}
	if slices.Contains(installed, "postgis") && slices.Contains(installed, "vector") {
		// Few of PostGIS's functions are here: raster and topology together give many a namesake that reaches a volatile one.
		s.leavesReadsAlone("SELECT ST_AsGeoJSON(g::geometry(Point, 4326)), '[1]'::vector(1) <-> '[2]', avg(v) FROM spatial_ref_sys WHERE g && g")
	}
	if slices.Contains(installed, "plpython3u") {
		t.Log("checks plpython3u")
		s.exec(`DROP FUNCTION IF EXISTS remembers, forgets, sets;
			CREATE FUNCTION remembers() RETURNS int LANGUAGE plpython3u AS 'GD["x"] = 1'; CREATE FUNCTION forgets() RETURNS int LANGUAGE plpython3u AS 'return 1';
			CREATE FUNCTION sets() RETURNS int LANGUAGE plpython3u AS $$plpy.execute("SELECT set_config('app.x', '1', false)")$$`)
		s.reaches(s.look(c), "SELECT remembers() --> replaceable,sticks,draws,opaque", "SELECT forgets() --> replaceable,draws,opaque",
			"SELECT sets() --> replaceable,sets,draws,opaque app.x")
	}
}

// TestCostOfLooks prints the figures of docs/dev/benchmark.md.
func TestCostOfLooks(t *testing.T) {
	if *howMany == 0 {
		t.Skip("needs -functions")
	}
	for version := range strings.SplitSeq(*versions, ",") {
		s := newDatabase(t, pgcluster.New(t, pgcluster.Options{Version: version}).Primary(), "large")
		for from := 0; from < *howMany; from += 500 {
			s.exec(fmt.Sprintf(`DO $$BEGIN FOR i IN %d .. %d LOOP
				IF i %% 10 = 0 THEN EXECUTE format('CREATE TABLE t%%s (id serial PRIMARY KEY, a int CHECK (a > 0))', i); END IF;
				EXECUTE format('CREATE FUNCTION f%%s() RETURNS trigger LANGUAGE plpgsql AS %%L', i,
					'BEGIN ' || repeat(format('UPDATE t%%s SET a = a + 1 WHERE id = new.id; PERFORM f%%s(), now();', i / 10 * 10, i / 2), 15) || CASE i WHEN 1 THEN 'SET a.b = 1;' ELSE '' END || ' END');
				IF i %% 10 = 0 THEN EXECUTE format('CREATE TRIGGER t AFTER INSERT ON t%%s EXECUTE FUNCTION f%%1$s()', i); END IF;
				COMMIT; END LOOP; END$$`, from, min(from+500, *howMany)-1))
		}
		s.exec("VACUUM ANALYZE")
		var c *Catalog
		measure := func(what string, times int, before string) {
			var server, build []time.Duration
			for range times {
				s.exec(before)
				c = s.look(c)
				server, build = append(server, s.cost), append(build, time.Since(s.answered))
			}
			slices.Sort(server)
			slices.Sort(build)
			t.Logf("PostgreSQL %s, %s: server %s, Build %s, bytes %v", version, what, server[times/2], build[times/2], s.sent)
		}
		measure("first", 1, "")
		measure("unchanged", 21, "")
		measure("one function replaced", 5, "CREATE OR REPLACE FUNCTION g() RETURNS int LANGUAGE sql AS 'SELECT 1'")
		s.reaches(c, "INSERT INTO t10 VALUES (1) --> replaceable,sets,draws a.b", "SELECT * FROM t10 -->")
	}
}
