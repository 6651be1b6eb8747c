package recovery

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/replay"
	"fencepost/internal/sqltext"
	"fencepost/soak/raw"
	. "fencepost/test/e2e"
)

// The values that the tests plant in their reads.
const (
	plantedText   = "hunter2"
	plantedNumber = 20765431
)

var datumOfConstant = regexp.MustCompile(`:constvalue\s+\d+\s+\[([-\d\s]*)\]`)

// plantedValuesIn returns the planted values that a server's log has, as text or as the bytes of a constant in a parse tree.
func plantedValuesIn(log string) (found []string) {
	var datums []byte
	for _, match := range datumOfConstant.FindAllStringSubmatch(log, -1) {
		for word := range strings.FieldsSeq(match[1]) {
			b, _ := strconv.Atoi(word)
			datums = append(datums, byte(b))
		}
	}
	for _, value := range []string{plantedText, strconv.Itoa(plantedNumber), string(binary.NativeEndian.AppendUint32(nil, plantedNumber))} {
		if strings.Contains(log, value) || strings.Contains(string(datums), value) {
			found = append(found, strconv.Quote(value))
		}
	}
	return found
}

// loseAndReplay requires that a client gets the same answer as a direct client, although its request loses the server connection.
func loseAndReplay(t *testing.T, s *Snare, c, direct *Raw, request ...pgproto3.FrontendMessage) {
	t.Helper()
	want, err := direct.Exchange(1, request...)
	Must(t, err)
	if strings.Contains(want, "E[") {
		t.Fatalf("%v fails on a direct connection: %s", request[0], want)
	}
	s.Set(plantedText)
	c.Says(t, want, request...)
	Same(t, "snares left", len(s.Set()), 0)
}

func TestProofLogsNoValues(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		l, s := SnaredLab(t, version)
		c, direct := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct())
		logStart := len(l.Node.Log())
		for _, sql := range []string{
			`SELECT 'hunter2', n + 20765431 FROM t WHERE n::text <> 'hunter2' ORDER BY 2 LIMIT 20765431 -- hunter2`,
			`SELECT text 'hunter2', N'hunter2', $a$hunter2$a$, E'\'hunter2', 'a'` + "\n'hunter2', 20765431::int8, '{hunter2}'::text[]",
			`SELECT n FROM t WHERE n::text NOT LIKE 'hunter2' ESCAPE '\' ORDER BY (n, 20765431)`,
			`SELECT é||'hunter2é\' FROM (SELECT 'hunter2' AS é) x`,
		} {
			loseAndReplay(t, s, c, direct, Query(sql))
		}
		parse := &pgproto3.Parse{Query: "SELECT $1, $2 || 'hunter2'", ParameterOIDs: []uint32{20}}
		loseAndReplay(t, s, c, direct, Script(parse, Bind("", "", "20765431", "hunter2"), Execute("", 0), Sync)...)

		// The first run drops the view, so the proof's statement fails, and the server logs its text.
		l.SQL(`CREATE VIEW doomed AS SELECT 1; GRANT ALL ON doomed TO PUBLIC;
			CREATE FUNCTION hide() RETURNS void SECURITY DEFINER LANGUAGE sql AS 'ALTER VIEW doomed RENAME TO gone'`)
		s.Set(plantedText)
		c.Says(t, "E[08007] Z[I]", Query(`SELECT hide(), 'hunter2', 20765431 FROM doomed /* hunter2 */`))

		log := l.Node.Log()[logStart:]
		if !strings.Contains(log, "rewritten parse tree") || !strings.Contains(log, "FROM doomed") {
			t.Errorf("the log lacks the proofs:\n%s", log)
		}
		Same(t, "values in the log", fmt.Sprint(plantedValuesIn(log)), "[]")
	}, "12", "18", "19")
}

// The proof waits for a lock, so that another session can read its statement.
func TestProofShowsNoValuesAsActivity(t *testing.T) {
	t.Parallel()
	l, _ := SnaredLab(t, "18")
	c, locks := MustLogin(t, l.Transaction()), MustLogin(t, l.Direct())
	locks.Says(t, "C[BEGIN] C[LOCK TABLE] Z[T]", Query("BEGIN; LOCK t"))
	Must(t, c.Send(Query("SELECT n FROM t WHERE n <> 4711")))
	l.Eventually(1, "wait_event = 'relation'")
	const waiting = " FROM pg_stat_activity WHERE wait_event = 'relation' AND datname = current_database()"
	pid := l.Value("SELECT pid::text" + waiting)
	l.SQL("SELECT pg_terminate_backend(" + pid + ")")
	l.Eventually(1, "wait_event = 'relation' AND pid <> "+pid)
	Same(t, "the proof's statement", l.Value("SELECT trim(query)"+waiting+" AND pid <> "+pid), "SELECT n FROM t WHERE n <> 0")
	locks.Says(t, "C[ROLLBACK] Z[I]", Query("ROLLBACK"))
	Should(t, c.Expect("T D[1] C[SELECT 1] Z[I]"))
}

func TestProofRunsNoDomainCheck(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		l, s := SnaredLab(t, version)
		// A READ ONLY transaction refuses nextval(), but not a message to the log.
		l.SQL(fmt.Sprintf(`CREATE FUNCTION noisy() RETURNS bool LANGUAGE plpgsql AS $$BEGIN RAISE LOG 'check in %s.'; RETURN true; END$$;
			CREATE DOMAIN loud AS int CHECK (noisy()); CREATE DOMAIN louds AS loud[]; CREATE TYPE pair AS (a loud, b int);
			CREATE TYPE span AS RANGE (subtype = loud)`, l.DB))
		c := MustLogin(t, l.Transaction())
		checks := func() int { return strings.Count(l.Node.Log(), "LOG:  check in "+l.DB+".") }
		for _, sql := range []string{"SELECT '{1}'::loud[]", "SELECT louds '{1}'", "SELECT CAST('(1,2)' AS pair)", "SELECT span '[1,)'",
			"SELECT NULL::loud[] = '{1}'"} {
			before := checks()
			s.Set(sql)
			c.Says(t, "E[08007] Z[I]", Query(sql))
			Same(t, sql+": checks", checks()-before, 1)
		}
	}, "12", "18", "19")
}

// With each of these settings, a wrong guess of where a string ends would hide a call from the proof, or put a value into it.
func TestProofReadsStringsAsTheSessionDoes(t *testing.T) {
	t.Parallel()
	l, s := SnaredLab(t, "18")
	const unknown = "E[08007] Z[I]"
	for _, c := range []struct{ setting, value, sql, want string }{
		{"standard_conforming_strings", "on", `SELECT 'a\', bump() --'`, unknown},
		{"standard_conforming_strings", ConformingOff(), `SELECT 'a\'', bump() --'`, unknown},
		{"client_encoding", "SJIS", "SELECT E'\x95\\', bump() --'", unknown},
		{"client_encoding", "SJIS", "SELECT length('\x95\\a')", "T D[2] C[SELECT 1] Z[I]"},
	} {
		client := MustLogin(t, l.Transaction(), c.setting, c.value, "escape_string_warning", "off")
		s.Set(c.sql)
		client.Says(t, c.want, Query(c.sql))
		Same(t, "snares left", len(s.Set()), 0)
		client.Terminate()
	}
}

// overloads has functions, operators and casts among which the type of a constant chooses.
const overloads = `CREATE TABLE o (n int, s text, v varchar(20), d date, ts timestamptz, j jsonb, b bool, "unknown" int8, r regclass);
GRANT ALL ON o TO PUBLIC; CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE pair AS (a int, b text); CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE DOMAIN zone AS text; CREATE FUNCTION poly(anyelement) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION as_mood(text) RETURNS mood LANGUAGE sql AS $$SELECT 'ok'::mood$$; CREATE CAST (text AS mood) WITH FUNCTION as_mood;
DO $$DECLARE t text; BEGIN
	FOREACH t IN ARRAY '{int4,int8,numeric,float4,float8,text,bpchar,bit,bool,date,interval,timestamp,timestamptz}'::text[] LOOP
		EXECUTE format('CREATE FUNCTION f(x %I) RETURNS int LANGUAGE sql AS ''SELECT 1''', t);
	END LOOP;
END$$`

// readsWithConstants must resolve alike with and without their values, on each version that accepts them.
var readsWithConstants = []string{
	`SELECT f(2147483647)`, `SELECT f(2147483648)`, `SELECT f(-2147483648)`, `SELECT f(-(2147483649))`, `SELECT f(- -2147483648)`,
	`SELECT f(9223372036854775807)`, `SELECT f(9223372036854775808)`, `SELECT f(-9223372036854775808)`, `SELECT f(-9223372036854775809)`,
	`SELECT f(99999999999999999999)`, `SELECT f(0000000000000000000019)`, `SELECT f(1.)`, `SELECT f(.5)`, `SELECT f(1e3)`, `SELECT f(-5::int8)`,
	`SELECT f(0x7FFFFFFF)`, `SELECT f(-0x80000000)`, `SELECT f(0XFFFF_FFFF)`, `SELECT f(0xFFFFFFFFFFFFFFFFF)`, `SELECT f(0x1e+5)`, `SELECT f(0o17)`,
	`SELECT f(0b101)`, `SELECT f(5_000_000_000)`, `SELECT f(1_0.5)`, `SELECT f(false), b IS FALSE, 1 AS false FROM o WHERE b = false`,
	`SELECT f('a'), f(E'\'a'), f($$a$$), f($x$'$x$), f(U&'!0061' UESCAPE '!'), f('a'` + " -- b\n'c'), f(x := 'a'), f(x => 'a')",
	`SELECT f(N'a')`, `SELECT f(B'01')`, `SELECT f(x'F')`, `SELECT f(DATE '2030-01-01')`, `SELECT pg_catalog.date '2030-01-01', "text" 'a'`,
	`SELECT f(TIMESTAMP(3) WITH TIME ZONE '2030-01-01')`, `SELECT f(timestamp without time zone 'epoch'), time '10:00'`,
	`SELECT f(INTERVAL '1' DAY), INTERVAL '1:2.5' MINUTE TO SECOND(2), INTERVAL(3) '1 day', pg_catalog.interval '1 day'`,
	`SELECT f(double precision '1'), national character varying(5) 'a', bit varying '1', numeric(5,2) '1'`,
	`SELECT f(1::float(24))`, `SELECT f(CAST(1 AS float(25)))`, `SELECT f(float(3) '1')`, `SELECT current_timestamp(3), '{1}'::int[3]`,
	`SELECT * FROM jsonb_to_record('{}') AS x(a float(30), b character varying(5), c numeric(4,1))`,
	`SELECT mood 'ok', positive '1', 'ok'::mood, mood('ok'), 'ok'::text::mood, '{1}'::positive[], '(1,a)'::pair, ROW(1, 'a')::pair`,
	`SELECT 'o'::regclass, pg_relation_size('o') FROM o WHERE r = 'o'::regclass`,
	`SELECT n, s, d, ts FROM o ORDER BY 2 DESC, (3) NULLS LAST, n + 1, 4 USING > LIMIT 5 OFFSET 6`,
	`SELECT n, s, d FROM o GROUP BY (1, 2), ROLLUP (3), GROUPING SETS ((1), (2, 3), ())`, `SELECT s, d FROM o GROUP BY DISTINCT 1, CUBE (2)`,
	`SELECT DISTINCT ON (2, 3) 'a', s, d FROM o`, `SELECT s FROM o GROUP BY 1 UNION SELECT 'a' ORDER BY 1`,
	`SELECT to_char(d, 'YYYY'), n / 10, count(*) FROM o GROUP BY to_char(d, 'YYYY'), n / 10 HAVING count(*) > 5 ORDER BY n / 10`,
	`SELECT DISTINCT ON (s || 'a') s || 'a' FROM o ORDER BY s || 'a'`, `SELECT string_agg(DISTINCT s || 'a', ',' ORDER BY s || 'a') FROM o`,
	`SELECT n FROM o ORDER BY n OFFSET '2' ROWS FETCH FIRST '5' ROWS ONLY`, `SELECT n FROM o ORDER BY n FETCH NEXT '5' ROWS WITH TIES`,
	`SELECT sum(n) OVER (ORDER BY ts RANGE BETWEEN '1 day' PRECEDING AND INTERVAL '2' DAY FOLLOWING), sum(n) OVER (ORDER BY n RANGE 5000000000 PRECEDING) FROM o`,
	`SELECT sum(n) OVER (ORDER BY n ROWS '1' PRECEDING), percentile_cont(0.5) WITHIN GROUP (ORDER BY n), rank('1') WITHIN GROUP (ORDER BY n) FROM o GROUP BY n`,
	`SELECT EXTRACT('year' FROM d), EXTRACT(day FROM DATE '2030-01-01'), ts AT TIME ZONE 'UTC', ts AT TIME ZONE INTERVAL '1' HOUR FROM o`,
	`SELECT s LIKE 'a' ESCAPE '\', s NOT ILIKE 'a', s SIMILAR TO 'a' ESCAPE '!', s OPERATOR(pg_catalog.~) 'a' COLLATE pg_catalog.default FROM o WHERE d > '2030-01-01'`,
	`SELECT trim(BOTH 'a' FROM s), substring(s FROM 'a' FOR '#'), substring(s FROM 1 FOR 2), position('a' IN 'b'), overlay(s PLACING 'a' FROM 1) FROM o`,
	`SELECT j -> 'a', j -> 1, j #>> '{a}', j @> '{}', j @? '$.a', jsonb_path_query(j, '$.a'), (ARRAY[1, 2])[1:2] FROM o`, `SELECT j['a'][1] FROM o`,
	`SELECT JSON_OBJECT('a' VALUE 'b', 'c': 1), JSON_ARRAY(1, 'a' NULL ON NULL), '{}' IS JSON`,
	`SELECT JSON_VALUE(j, '$.a' PASSING 'b' AS x RETURNING mood DEFAULT 'ok'::text ON EMPTY), JSON_EXISTS(j, '$'), d = '2030-01-01' FROM o`,
	`SELECT JSON_VALUE(j, '$.a' RETURNING mood DEFAULT text 'ok' ON ERROR), JSON_QUERY(j, '$' DEFAULT '[]' ON EMPTY) FROM o`,
	`SELECT n IN (1, '2'), n IN (1, 5000000000), n NOT IN (1.5, 2), s = ANY ('{a}'), (n, s) IN ((1, 'a')), d BETWEEN '2030-01-01' AND '2031-01-01' FROM o`,
	`SELECT concat('a', 1), format('%s', 'a'), json_build_object('a', 'b'), pg_typeof('a'), array_append(ARRAY[1], '2'), poly(1.5), concat(VARIADIC ARRAY['a'])`,
	`SELECT 'a' = NULL, coalesce(NULL, 'a'), nullif('a', 'b'), greatest('1', 2), CASE 'a' WHEN 'b' THEN '1' ELSE 2 END, 'a' IS NULL`,
	`SELECT 'a' = s FROM o`, `SELECT s = ('a') FROM o`, `SELECT s OPERATOR(=) 'a' FROM o`, `SELECT n, ('a') OPERATOR(=) s FROM o`,
	`SELECT 'a' IS DISTINCT FROM s FROM o`, `SELECT s IS NOT DISTINCT FROM ('a') FROM o`,
	`SELECT $1 = 'a', $2 + 1, coalesce($3, 'a'), f($4::date)`,
	`SELECT (SELECT f("unknown") FROM (SELECT 'a') x) FROM o`, `SELECT FROM (SELECT ('a')) x NATURAL JOIN (SELECT 'b' || 'c') y`,
	`WITH RECURSIVE r AS (SELECT v FROM o UNION ALL SELECT (v || 'a')::varchar(20) FROM r) TABLE r`,
	`VALUES (1, 'a'), (5000000000, 'b') ORDER BY 2`, `;SELECT/* 'a */1+/**/-2, 3<-4, s LIKE'a'AND b FROM o;`,
}

var (
	treeToken     = regexp.MustCompile(`\{[A-Z]+|:\w+(\s+\(o[\s\d]*\)|\s+[^\s{}():]+)?`)
	resolvedField = regexp.MustCompile(`^\{|^:(\w*(funcid|fnoid|InRangeFunc|type|typid|[tT]ypeid)|opnos?|eqop|sortop|relid|resname) `)
)

// resolve returns the kinds of node and the functions, operators, types, tables and column names in the tree of a statement. The result is
// nil if the server refuses the statement.
func resolve(t *testing.T, c *Raw, sql string) (found []string) {
	t.Helper()
	Must(t, c.Send(Query(replay.ShowTrees), Parse("", sql), Sync, Query("ROLLBACK")))
	for ready := 0; ready < 3; {
		m, err := c.Next()
		Must(t, err)
		switch {
		case m.Type == 'Z':
			ready++
		case m.Type == 'N' && ready == 1:
			for _, token := range treeToken.FindAllString(raw.Field(m.Body, 'D'), -1) {
				if token = strings.Join(strings.Fields(token), " "); resolvedField.MatchString(token) {
					found = append(found, token)
				}
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func TestReplacedConstantsResolveAlike(t *testing.T) {
	replayVersions(t, func(t *testing.T, version string) {
		n, db := NewDatabase(t, version)
		Must(t, n.ExecIn(t.Context(), db, overloads))
		c := MustLogin(t, Place{Name: "direct", Addr: n.Addr(), Database: db}, "user", "postgres", "transform_null_equals", "on")
		resolveReplaced := func(sql string) []string {
			replaced, ok := sqltext.ReplaceConstants([]byte(sql), sqltext.LexerSettings{ConformingStrings: sqltext.ConformingOn, HasServerEncoding: true})
			if !ok {
				t.Fatalf("not replaced: %s", sql)
			}
			return resolve(t, c, string(replaced))
		}
		major, _ := strconv.Atoi(version)
		for _, sql := range readsWithConstants {
			want := resolve(t, c, sql)
			if want == nil && major < 17 { // The syntax is newer than the server.
				continue
			}
			if got := resolveReplaced(sql); want == nil || !slices.Equal(got, want) {
				t.Errorf("%s\nwith its values: %q\nwithout them: %q", sql, want, got)
			}
		}
		mustBeRefused := []string{`SELECT zone 'a' FROM (SELECT 1 AS zone) x`, `SELECT n, s FROM o ORDER BY - -2`, `SELECT "varchar"('5') 'a'`}
		if major < 15 {
			mustBeRefused = append(mustBeRefused, `SELECT 0xFFFFFFFF`, `SELECT 5_000_000_000`)
		}
		for _, sql := range mustBeRefused {
			Same(t, sql+": is valid", resolve(t, c, sql) != nil, true)
			Same(t, sql+": is refused without its values", resolveReplaced(sql) == nil, true)
		}
	}, "12", "18", "19")
}
