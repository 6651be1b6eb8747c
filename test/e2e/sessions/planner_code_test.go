package sessions

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

const anIndex = "CREATE INDEX ON t# (a) WHERE SURE(1);"

// The planner calls an IMMUTABLE function when it first needs an index, and again after an invalidation.
var indirectWays = []way{
	{name: "predicate", create: aTable + anIndex, run: "SELECT a FROM t#"},
	{name: "index expression", create: aTable + "CREATE INDEX ON t# ((a + SURE(1)::int))", run: "SELECT a FROM t#"},
	{name: "predicate in a DELETE", create: aTable + anIndex, run: "DELETE FROM t#"},
	{name: "predicate below a view", create: aTable + anIndex + "CREATE VIEW v# AS TABLE t#", run: "SELECT a FROM v#"},
	{name: "exclusion constraint", create: aTable + "ALTER TABLE t# ADD EXCLUDE (a WITH =) WHERE (SURE(1))", run: "SELECT a FROM t#"},
	{name: "inlined function", create: aTable + "CREATE FUNCTION f#(a int) RETURNS bool LANGUAGE sql IMMUTABLE AS 'SELECT a > 0 AND public.SURE(1)';" +
		"CREATE INDEX ON t# (a) WHERE f#(a)", run: "SELECT a FROM t#"},
	{name: "statistics", create: aTable + "CREATE STATISTICS s# ON (a + SURE(1)::int) FROM t#", run: "SELECT a FROM t#"},
	{name: "check of a child", create: aTable + "CREATE TABLE c# (CHECK (SURE(1))) INHERITS (t#)", run: "SELECT a FROM t# WHERE a = 1"},
	{name: "partition key", create: "CREATE TABLE t# (a int) PARTITION BY LIST ((a + SURE(1)::int)); CREATE TABLE p# PARTITION OF t# DEFAULT",
		run: "SELECT a FROM t#"},
	{name: "referenced table", create: aTable + anIndex + "ALTER TABLE t# ADD UNIQUE (a); CREATE TABLE c# (a int REFERENCES t# (a))",
		run: "INSERT INTO c# VALUES (1)"},
	{name: "referencing table", create: "CREATE TABLE p# (a int UNIQUE); INSERT INTO p# VALUES (1); CREATE TABLE t# (a int REFERENCES p# (a));" + anIndex,
		run: "DELETE FROM p#"},
	{name: "pg_input_is_valid", create: "CREATE DOMAIN d# AS int CHECK (ACT())", run: "SELECT pg_input_is_valid('1', 'd#')"},
	{name: "pg_input_error_info", create: "CREATE DOMAIN d# AS int CHECK (ACT())", run: "SELECT * FROM pg_input_error_info('{1}', 'd#[]')"},
	{name: "array_in", create: "CREATE DOMAIN d# AS int CHECK (ACT())", run: "SELECT array_in('{1}', 'd#'::regtype, -1) IS NULL"},
	{name: "pg_input_is_valid in a view", create: "CREATE DOMAIN d# AS int CHECK (ACT()); CREATE VIEW v# AS SELECT pg_input_is_valid('1', 'd#')",
		run: "SELECT * FROM v#"},
	{name: "pg_input_is_valid in a function", create: "CREATE DOMAIN d# AS int CHECK (ACT());" +
		"CREATE FUNCTION f#(t text) RETURNS bool LANGUAGE plpgsql AS $$BEGIN RETURN pg_input_is_valid('1', t); END$$", run: "SELECT f#('d#')"},
}

// This is TestCodeThatRunsUnnamed for the code that the planner runs, and for types that a statement names only in a string.
func TestCodeThatRunsIndirectly(t *testing.T) {
	t.Parallel()
	const setting = 0
	var cells []cell
	for i, w := range indirectWays {
		if w.name == "referenced table" && pgcluster.Override() >= "19" { // It checks this foreign key without the planner.
			continue
		}
		// Since PostgreSQL 17, CREATE INDEX runs with a safe search_path.
		w.create = "ALTER FUNCTION SURE SET search_path = public;" + w.create
		texts := strings.NewReplacer("#", fmt.Sprint("_", i), "ACT", fmt.Sprint("act", setting), "SURE", fmt.Sprint("sure", setting))
		cells = append(cells, cell{w, leftovers[setting], texts})
	}
	runCells(t, "18", "before", cells, nil)
}
