package recovery

import (
	"slices"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// These tests check that only what is known to be local counts as not committed, or runs again.

// inBothModes returns a statement by itself and inside a transaction block, each in transaction mode and in session mode.
func inBothModes(sql, answer string) (cases []commitCase) {
	for _, mode := range []string{"transaction", "session"} {
		name := sql + " in " + mode + " mode"
		alone := commitCase{name: name, database: mode, last: runsExtended(sql, answer+" Z[I]")}
		inBlock := commitCase{name: name + ", then COMMIT", database: mode, last: commitTurn, refusal: safeToRepeat,
			before: Conversation{BeginTurn, runsExtended(sql, answer+" Z[T]")}}
		cases = append(cases, alone, inBlock)
	}
	return cases
}

// expectUnknown loses the connections of some cases at some points, and checks that each client gets 08007.
func (l *resolveLab) expectUnknown(cases []commitCase, points ...dropPoint) {
	l.T.Helper()
	clients := l.strand(cases, points...)
	l.disconnect(clients...)
	for _, c := range clients {
		got := c.answer(l.T)
		if !strings.Contains(got, "E[08007]") {
			l.T.Errorf("%s: %s %s, want 08007", c, got, c.detail)
		}
		c.Terminate()
	}
}

// Citus commits the rows of an ordinary INSERT on another server, and the local transaction gets no ID. Here a function that claims to
// be immutable stands for its hook, so only the extension's name shows the danger.
func TestResolveWithUnknownExtension(t *testing.T) {
	const schema = `CREATE EXTENSION tsm_system_rows; UPDATE pg_extension SET extname = 'sharder' WHERE extname = 'tsm_system_rows';
		CREATE FUNCTION ship(text, text) RETURNS text IMMUTABLE SECURITY DEFINER LANGUAGE c AS '$libdir/dblink', 'dblink_exec'`
	const write = `WITH n AS (INSERT INTO marks SELECT 'local' WHERE ship(
		'host=127.0.0.1 user=postgres port=' || current_setting('port') || ' dbname=' || current_database(),
		'INSERT INTO marks VALUES (''@'')') IS NULL RETURNING mark) SELECT mark FROM n`
	resolveVersions(t, func(t *testing.T, version string) {
		for _, isInCatalog := range []bool{true, false} {
			var l *resolveLab
			if isInCatalog {
				l = newResolveLab(t, version, schema)
			} else {
				l = newResolveLab(t, version)
				l.SQL(schema)
			}
			// This request is too long to run again, so the error is all that is at stake.
			long := commitCase{name: "long parameter",
				last: Turn{Script(Run("INSERT INTO marks VALUES (rtrim($1))", "@"+strings.Repeat(" ", 90000)), Sync), "Z[I]"}}
			l.expectUnknown(inBothModes(write, "C[SELECT 0]"), dropsWriteAnswer, dropsCommit, dropsCommitAnswer)
			l.expectUnknown([]commitCase{long}, dropsWriteAnswer)
			Same(t, "rows that were written twice", l.Value("SELECT (count(*) - count(DISTINCT mark))::text FROM marks"), "0")
		}
	})
}

// externalRoutes are ways in which an INSERT into s.t can run a program or SQL that is built at run time.
var externalRoutes = map[string]string{
	"EXECUTE in a trigger": `CREATE TABLE s.t (mark text); CREATE TABLE s.jobs AS SELECT 'COPY (SELECT WHERE false) TO PROGRAM ''true''' AS command;
		CREATE FUNCTION s.fire() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS $$BEGIN EXECUTE (SELECT command FROM s.jobs); RETURN NEW; END$$;
		CREATE TRIGGER fire BEFORE INSERT ON s.t FOR EACH ROW EXECUTE FUNCTION s.fire()`,
	"query_to_xml in a default": `CREATE TABLE s.t (mark text, x xml DEFAULT CASE WHEN random() > 1 THEN query_to_xml('SELECT 1', true, true, '') END)`,
	"ts_stat in a rule": `CREATE VIEW s.t AS SELECT ''::text AS mark;
		CREATE RULE r AS ON INSERT TO s.t DO INSTEAD INSERT INTO marks SELECT NEW.mark FROM ts_stat('SELECT ''a''::tsvector')`,
	"COPY in an immutable function": `CREATE FUNCTION s.runs() RETURNS bool SECURITY DEFINER LANGUAGE plpgsql AS
			$$BEGIN COPY (SELECT ';' WHERE false) TO PROGRAM 'true'; RETURN true; END$$;
		CREATE FUNCTION s.lies() RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT s.runs()'; CREATE TABLE s.t (mark text CHECK (s.lies()))`,
	"crosstab in a function": `CREATE FUNCTION s.pivots() RETURNS bigint LANGUAGE sql AS $$SELECT count(*) FROM crosstab2('SELECT ''a'', ''b'', ''c''')$$;
		CREATE TABLE s.t (mark text, n bigint DEFAULT s.pivots())`,
}

// contribSchema has extensions that must not keep an ordinary write from being resolved.
const contribSchema = `CREATE EXTENSION dblink; CREATE EXTENSION tablefunc; CREATE EXTENSION postgres_fdw; CREATE EXTENSION ltree;
	CREATE EXTENSION pg_stat_statements`

func TestResolveExternalCode(t *testing.T) {
	const newSchema = "DROP SCHEMA IF EXISTS s CASCADE; CREATE SCHEMA s; GRANT USAGE ON SCHEMA s TO PUBLIC;"
	inSession := commitCase{name: "session mode", database: "session", last: autocommitTurn, refusal: safeToRepeatFatal, endsSession: true}
	resolveVersions(t, func(t *testing.T, version string) {
		t.Run("objects that are newer than the catalog", func(t *testing.T) {
			l := newResolveLab(t, version, contribSchema)
			local := l.strand([]commitCase{simpleWrite, simpleCommit, inSession}, dropsWriteAnswer, dropsCommit)
			l.disconnect(local...)
			l.judge(local...)
			for name, route := range externalRoutes {
				l.SQL(newSchema + route)
				l.expectUnknown(inBothModes("INSERT INTO s.t VALUES ('@') -- "+name, "C[INSERT 0 1]"), dropsWriteAnswer, dropsCommit)
			}
		})
		t.Run("known objects", func(t *testing.T) {
			schema := []string{contribSchema}
			var cases []commitCase
			for name, route := range externalRoutes {
				own := strings.ReplaceAll(name, " ", "_")
				rename := strings.NewReplacer("s.t", "s.t_"+own)
				schema = append(schema, "CREATE SCHEMA IF NOT EXISTS s; GRANT USAGE ON SCHEMA s TO PUBLIC;"+rename.Replace(route))
				cases = append(cases, inBothModes(rename.Replace("INSERT INTO s.t VALUES ('@')"), "C[INSERT 0 1]")[:2]...)
			}
			l := newResolveLab(t, version, schema...)
			l.expectUnknown(cases, dropsWriteAnswer, dropsCommit)
			local := l.strand([]commitCase{simpleWrite, simpleCommit}, dropsWriteAnswer, dropsCommit)
			l.disconnect(local...)
			l.judge(local...)
		})
		t.Run("the client's own text", func(t *testing.T) {
			l := newResolveLab(t, version, "GRANT pg_execute_server_program TO "+AnyUser)
			defer l.SQL("REVOKE pg_execute_server_program FROM " + AnyUser)
			cases := inBothModes("INSERT INTO marks SELECT '@' FROM ts_stat('SELECT ''a''::tsvector')", "C[INSERT 0 1]")
			for _, first := range []Turn{
				Says("COPY (SELECT WHERE false) TO PROGRAM 'true'", "C[COPY 0] Z[T]"),
				Says("DO $$begin COPY (SELECT WHERE false) TO PROGRAM 'true'; end$$", "C[DO] Z[T]"),
				Says("DO $$begin EXECUTE lower('SELECT 1'); end$$", "C[DO] Z[T]"),
			} {
				for _, mode := range []string{"transaction", "session"} {
					cases = append(cases, commitCase{name: first.Want, database: mode, last: commitTurn, refusal: safeToRepeat,
						before: slices.Concat(openWrite, Conversation{first})})
				}
			}
			l.expectUnknown(cases, dropsWriteAnswer, dropsCommit)
		})
	})
}
