package catalog

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	ddlRounds = flag.Int("ddl-rounds", 40, "of random DDL, after each of which an incremental read is compared with a fresh one")
	ddlSeed   = flag.Uint64("ddl-seed", 1, "of that DDL")
)

func checkIncremental(s *server) {
	checkOnlyChangesAreFetched(s)
	checkNewTablesNeedNoBuild(s)
	checkDDLBetweenQueries(s)
	checkIdentityOfPartitions(s)
	if testing.Short() {
		checkRandomDDL(s, 3)
		return
	}
	checkRandomDDL(s, *ddlRounds)
	s.forReads = true
	checkRandomDDL(s, *ddlRounds)
}

// skipOIDs puts the next object into a later range of OIDs.
func (s *server) skipOIDs(ranges int) {
	s.exec(fmt.Sprintf("SELECT count(pg_nextoid('pg_am', 'oid', 'pg_am_oid_index')) FROM generate_series(1, %d)", ranges<<oidRangeBits))
}

// observed is a Querier that records the rows of sections, and runs one of some statements after each query.
type observed struct {
	*server
	afterQuery []string
	rows       []string
	queries    int
}

func (o *observed) Query(sql string, take func([][]byte) error) error {
	inSection := false
	err := o.server.Query(sql, func(columns [][]byte) error {
		if kind := resultRow(columns).firstByte(0); kind == rowSection {
			inSection = true
		} else if inSection && kind != rowEnd {
			o.rows = append(o.rows, fmt.Sprintf("%s", columns))
		}
		return take(columns)
	})
	if o.queries < len(o.afterQuery) {
		o.exec(o.afterQuery[o.queries])
	}
	o.queries++
	return err
}

func (o *observed) read(last *Catalog) *Catalog {
	o.Helper()
	c, _, err := Fetch(o, last, FetchOptions{})
	if err != nil {
		o.Fatal(err)
	}
	return c
}

func checkOnlyChangesAreFetched(s *server) {
	s.exec(furniture)
	before := s.look(nil)
	s.skipOIDs(1)
	s.exec("CREATE TABLE added (a serial PRIMARY KEY, b bigserial, c smallserial, d int NOT NULL DEFAULT 1, e text DEFAULT 'e')")
	o := observed{server: s}
	after := o.read(before)
	const tableArrayTypeAndSerials = 5
	if len(o.rows) != tableArrayTypeAndSerials || strings.Contains(fmt.Sprint(o.rows), "CONST") {
		s.Errorf("fetched %q", o.rows)
	}
	if len(after.snapshot.bodies) != len(before.snapshot.bodies) {
		s.Error("the defaults of serial columns do not share their analysis")
	}
	s.reaches(after, "INSERT INTO added DEFAULT VALUES --> draws", "INSERT INTO v DEFAULT VALUES --> replaceable,sets,draws app.x")
	s.reaches(before, "INSERT INTO added DEFAULT VALUES -->")
}

func checkNewTablesNeedNoBuild(s *server) {
	s.exec("CREATE FUNCTION fill() RETURNS void LANGUAGE plpgsql AS 'BEGIN INSERT INTO filled DEFAULT VALUES; END'")
	last := s.look(nil)
	for _, test := range []struct {
		ddl, verdict string
		needsBuild   bool
	}{
		{"CREATE TABLE n1 (a serial, b int CHECK (b > 0) REFERENCES added, c date DEFAULT now())", "INSERT INTO n1 DEFAULT VALUES --> draws", false},
		{"CREATE TABLE n2 (a int DEFAULT lastval())", "INSERT INTO n2 DEFAULT VALUES --> reads_sequences", true},
		{"CREATE TABLE n3 (a serial REFERENCES added ON DELETE SET DEFAULT)", "DELETE FROM added --> draws", true},
		{"CREATE TABLE filled (a serial)", "SELECT fill() --> replaceable,draws", true},
		{"DROP TABLE n1", "INSERT INTO n1 DEFAULT VALUES -->", true},
	} {
		s.exec(test.ddl)
		next := s.look(last)
		s.reaches(next, test.verdict)
		if wasBuilt := &next.statefulCode[0] != &last.statefulCode[0]; wasBuilt != test.needsBuild {
			s.Errorf("%s: built anew: %v", test.ddl, wasBuilt)
		}
		last = next
	}
}

// checkDDLBetweenQueries moves a trigger's work between two distant ranges while a read is under way. One of the two is always enabled.
func checkDDLBetweenQueries(s *server) {
	s.exec("CREATE TRIGGER early AFTER DELETE ON u EXECUTE FUNCTION f(); ALTER TABLE u DISABLE TRIGGER early")
	s.skipOIDs(4)
	s.exec("CREATE TRIGGER late AFTER DELETE ON u EXECUTE FUNCTION f()")
	c := s.look(nil)
	for _, test := range []struct {
		ddl     string
		queries int
	}{
		{"", 2},
		{"DROP TRIGGER late ON u; CREATE TRIGGER late AFTER DELETE ON u EXECUTE FUNCTION f()", 3},
		{"ALTER TABLE u DISABLE TRIGGER late, ENABLE TRIGGER early", 4},
	} {
		s.exec("ALTER TABLE u DISABLE TRIGGER late, ENABLE TRIGGER late")
		o := observed{server: s, afterQuery: []string{test.ddl}}
		c = o.read(c)
		s.reaches(c, "DELETE FROM u --> replaceable,sets app.x")
		if o.queries != test.queries || s.look(c) != c {
			s.Errorf("%q: %d queries, want %d and a current catalog", test.ddl, o.queries, test.queries)
		}
	}
}

func checkIdentityOfPartitions(s *server) {
	s.exec(`CREATE TABLE top (id int GENERATED ALWAYS AS IDENTITY) PARTITION BY LIST (id);
		CREATE TABLE middle PARTITION OF top DEFAULT PARTITION BY LIST (id); CREATE TABLE leaf PARTITION OF middle DEFAULT`)
	want := s.exec("SELECT ' draws' FROM pg_attribute WHERE attrelid = 'leaf'::regclass AND attidentity <> ''")
	s.reaches(s.look(nil), "INSERT INTO top DEFAULT VALUES --> draws", "INSERT INTO leaf DEFAULT VALUES -->"+want)
}

// randomDDL has # for a random digit, and <x|y> for one of several texts. Many of the statements fail, which does no harm.
var randomDDL = strings.Split(`CREATE TABLE t# (a <int|serial|d#|int GENERATED ALWAYS AS IDENTITY> PRIMARY KEY, b int)
CREATE TABLE p# (a int NOT NULL, b int) PARTITION BY LIST (<a|f#(a)>)
CREATE TABLE other.t# (a <int|t#|t#[]|d#[]>, b int GENERATED ALWAYS AS (f#(1)) STORED)
CREATE DOMAIN d# AS <int|int|d#>
CREATE OR REPLACE FUNCTION f#(int) RETURNS int <IMMUTABLE|STABLE|VOLATILE> LANGUAGE plpgsql AS 'BEGIN <NULL|SET f.x# = 1|PERFORM f#(1)|DELETE FROM t#|PERFORM FROM v#>; RETURN 1; END'
CREATE OR REPLACE FUNCTION g#() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN <NULL|SET g.x# = 1|LISTEN x|UPDATE t# SET a = 1|EXECUTE x>; END'
CREATE OR REPLACE FUNCTION h#(<t#|t#[]|d#>) RETURNS int STABLE LANGUAGE sql AS 'SELECT 1'
CREATE TRIGGER r# AFTER <INSERT|UPDATE|DELETE|TRUNCATE> ON <t|p># <|WHEN (f#(1) = 1)> EXECUTE FUNCTION g#()
CREATE OR REPLACE VIEW v# AS SELECT <1|f#(1)|1::d#::int> AS a FROM <t|p|v>#
CREATE MATERIALIZED VIEW m# AS SELECT f#(1) WITH NO DATA
CREATE OR REPLACE RULE r AS ON <INSERT|DELETE> TO t# DO ALSO UPDATE t# SET b = 1
CREATE POLICY y# ON t# <USING|FOR INSERT WITH CHECK> (f#(a) = 1)
CREATE INDEX ON t# (f#(b))
CREATE OPERATOR @@@ (function = f#, rightarg = int)
ALTER TABLE t# <ENABLE|DISABLE> <TRIGGER USER|ROW LEVEL SECURITY|RULE r>
ALTER TABLE <t|p># ALTER b <SET DEFAULT 1|SET DEFAULT f#(1)|SET DEFAULT lastval()|DROP DEFAULT|TYPE d#|TYPE int>
ALTER TABLE <t|p># ALTER a <ADD GENERATED ALWAYS AS IDENTITY|DROP IDENTITY|SET CACHE 5>
ALTER TABLE t# ADD <CHECK (f#(b) = 1)|FOREIGN KEY (b) REFERENCES t# ON DELETE CASCADE ON UPDATE SET DEFAULT>
ALTER TABLE t# <RENAME TO t#|SET SCHEMA other|SET UNLOGGED|SET LOGGED|INHERIT t#|NO INHERIT t#>
ALTER TABLE p# <ATTACH PARTITION t# FOR VALUES IN (#)|DETACH PARTITION t#>
ALTER DOMAIN d# <ADD CHECK (f#(VALUE) = 1)|SET DEFAULT f#(1)|DROP DEFAULT|RENAME TO d#>
ALTER FUNCTION f# <RENAME TO f#|STABLE|IMMUTABLE>
DROP <TABLE t#|TABLE t#|TABLE other.t#|TABLE p#|FUNCTION f#|FUNCTION g#|DOMAIN d#|VIEW v#> CASCADE`, "\n")

const namesOfAKind = 4

var alternatives = regexp.MustCompile(`<[^>]*>`)

func randomStatement(random *rand.Rand) string {
	sql := alternatives.ReplaceAllStringFunc(randomDDL[random.IntN(len(randomDDL))], func(all string) string {
		texts := strings.Split(all[1:len(all)-1], "|")
		return texts[random.IntN(len(texts))]
	})
	for strings.Contains(sql, "#") {
		sql = strings.Replace(sql, "#", strconv.Itoa(random.IntN(namesOfAKind)), 1)
	}
	return sql
}

// verdictsOf returns what a catalog says about all uses of the names in randomDDL.
func verdictsOf(c *Catalog) (verdicts []string) {
	var chooser ReadClassifier
	for _, form := range []string{"TABLE #", "INSERT INTO # VALUES (1)", "UPDATE # SET a = 1", "DELETE FROM #", "TRUNCATE #", "SELECT #(1)",
		"SELECT NULL::_#", "SELECT @@@ NULL::#", "ALTER TABLE # ADD c int", "REFRESH MATERIALIZED VIEW #"} {
		for _, kind := range "tpvmdfgh" {
			for i := range namesOfAKind {
				sql := []byte(strings.ReplaceAll(form, "#", string(kind)+strconv.Itoa(i)))
				verdicts = append(verdicts, fmt.Sprintf("%s: %v; %v", sql, c.IndirectEffectsOf(sql), chooser.Classify(c, sql)))
			}
		}
	}
	var suspects []string
	for _, s := range c.StatefulCode() {
		suspects = append(suspects, s.Name+" "+s.Flags.String())
	}
	slices.Sort(suspects)
	return append(verdicts, fmt.Sprint(slices.Compact(suspects), c.UnionOfAllEffects(), c.MayHaveCachedSequences(), c.UserFunctionCount()))
}

func checkRandomDDL(s *server, rounds int) {
	seed := *ddlSeed
	random := rand.New(rand.NewPCG(seed, 0))
	s.exec("CREATE SCHEMA IF NOT EXISTS other")
	last := s.look(nil)
	lastVerdicts := verdictsOf(last)
	statements := 100
	for round := range rounds {
		for range statements {
			s.conn.Exec(s.Context(), randomStatement(random)).ReadAll()
		}
		statements = 1 + random.IntN(12)
		s.skipOIDs(random.IntN(2))
		next := s.look(last)
		got := verdictsOf(next)
		for i, want := range verdictsOf(s.look(nil)) {
			if got[i] != want {
				s.Fatalf("seed %d, round %d:\nincremental %s\n      fresh %s", seed, round, got[i], want)
			}
		}
		if !slices.Equal(verdictsOf(last), lastVerdicts) {
			s.Fatalf("seed %d, round %d: the read has changed the catalog before it", seed, round)
		}
		last, lastVerdicts = next, got
	}
}
