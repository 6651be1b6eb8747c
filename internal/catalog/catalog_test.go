package catalog

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"fencepost/internal/sqltext"
	"fencepost/test/kit/fakecatalog"
)

// of builds a catalog from rows with bars between their columns.
func of(tb testing.TB, rows ...string) *Catalog {
	tb.Helper()
	return readRows(tb, FetchOptions{}, append([]string{"N|2200|public", "L|14|sql", "L|99|plpgsql"}, rows...))
}

func readRows(tb testing.TB, o FetchOptions, rows []string) *Catalog {
	tb.Helper()
	c, _, err := Fetch(append(append(fakecatalog.Rows{"F|1|0"}, rows...), "Z|0"), nil, o)
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

// small has a function f, a table t with an identity column whose inserts run f, and with reads a view v that runs it.
func small(tb testing.TB, reads bool) *Catalog {
	rows := []string{"P|16384|f|2200|99|f|t", "R|16385|t|2200|r|f", "R|16386|v|2200|v|f", "J|16390|16385",
		"X|f|16384|7|16384|||BEGIN SET app.x = 1; END", "X|t|16387|7|16385|4 16384|audit| "}
	if reads {
		rows = append(rows, "X|r|16388|7|16386|1|_RETURN|({QUERY :x {FUNCEXPR :funcid 16384}})")
	}
	return of(tb, rows...)
}

var usual = []string{
	"SELECT abalance FROM pgbench_accounts WHERE aid = 12345;",
	"UPDATE pgbench_tellers SET tbalance = tbalance + -42 WHERE tid = 7;",
	"INSERT INTO t (tid, bid, aid, delta, mtime) VALUES (1, 2, 3, -4, CURRENT_TIMESTAMP);",
	`SELECT "u"."id", "u"."name", count(*), lower("u"."mail") FROM "users" "u" JOIN "orders" "o" ON ("o"."user_id" = "u"."id") WHERE "u"."id" IN ($1, $2) GROUP BY 1`,
	"SELECT f(1), nextval('s') FROM v",
}

func TestReachDoesNotAllocate(t *testing.T) {
	for _, c := range []*Catalog{nil, of(t), small(t, false), small(t, true)} {
		for _, text := range usual {
			sql := []byte(text)
			if n := testing.AllocsPerRun(10, func() { c.IndirectEffectsOf(sql) }); n != 0 {
				t.Errorf("%v allocations for %s", n, text)
			}
		}
	}
}

func BenchmarkReach(b *testing.B) {
	for i, c := range []*Catalog{of(b), small(b, false), small(b, true)} {
		for j, text := range usual {
			b.Run(fmt.Sprint([]string{"empty", "trigger", "view"}[i], "/", j), func(b *testing.B) {
				sql := []byte(text)
				for b.Loop() {
					c.IndirectEffectsOf(sql)
				}
			})
		}
	}
}

func TestWithoutACatalog(t *testing.T) {
	var c *Catalog
	for text, want := range map[string]string{
		"SELECT 1":                              "replaceable,draws,folds,opaque",
		"SELECT lastval(), f('app.x')":          "replaceable,draws,reads_sequences,folds,opaque app.x",
		"DO 'BEGIN SET app.y = 1; LOAD x; END'": "replaceable,sets,sticks,draws,folds,defines,opaque app.y",
	} {
		if got := c.IndirectEffectsOf([]byte(text)).String(); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// A statement that reads sequences can be refused, so an alias or a comment must not count.
func TestSequenceCallInAnArgument(t *testing.T) {
	for text, want := range map[string]bool{
		"SELECT run('SELECT LastVal()')":        true,
		"CALL run($$SELECT currval('s')$$)":     true,
		"SELECT * FROM (VALUES (1)) currval(a)": false,
		"SELECT * FROM run('') AS currval(a)":   false,
		"SELECT run('') -- lastval()":           false,
	} {
		if got := NotLoaded.IndirectEffectsOf([]byte(text)).Flags&ReadsCurrval != 0; got != want {
			t.Errorf("%s: reads sequences: %t, want %t", text, got, want)
		}
	}
}

func TestSequenceIsTheName(t *testing.T) {
	c := small(t, false)
	sequence := func(sql string) uint32 { return c.IndirectEffectsOf([]byte(sql)).SequenceKey }
	if a := sequence("INSERT INTO t VALUES (1)"); a == 0 || a != sequence(`COPY public."t" FROM STDIN`) || a == sequence("SELECT nextval('a')") ||
		sequence("SELECT nextval('b')") == sequence("SELECT nextval('c')") || sequence("SELECT 1") != 0 {
		t.Error("names and hashes do not go together")
	}
}

func TestTooManySettingsPinNobody(t *testing.T) {
	var body strings.Builder
	for i := range MaxSettingNames + 1 {
		fmt.Fprintf(&body, "SET app.x%d = 1;", i)
	}
	c := of(t, "P|16384|f|2200|14", "X|f|16384|7|16384|||"+body.String())
	if r := c.IndirectEffectsOf([]byte("SELECT f()")); r.Flags&(SetsComputedName|SetsAnySetting) != SetsAnySetting || len(r.ChangedSettings) > MaxSettingNames || len(c.UnionOfAllEffects().ChangedSettings) > MaxSettingNames {
		t.Error(r)
	}
}

func TestGlobalsOfOtherLanguages(t *testing.T) {
	for _, test := range []struct {
		language, body string
		sticks         bool
	}{
		{"plpython3u", "SD['plan'] = 1", true}, {"plpython3u", "return a + b", false},
		{"plperl", "$_SHARED{a} = 1", true}, {"plperl", "$n++; return $n", true}, {"plperl", "my $n = shift; return $n", false},
		{"pltcl", "set GD(a) 1", true}, {"pltcl", "return $1", false},
		{"plv8", "plv8.cache = {}", true}, {"plv8", "return plv8.execute('SELECT 1')", false}, {"plv8", "plv8.execute('SELECT setseed(0)')", true},
	} {
		r := of(t).IndirectEffectsOf([]byte("DO LANGUAGE " + test.language + " $body$" + test.body + "$body$"))
		if r.Flags&RunsOpaqueCode == 0 || (r.Flags&LeavesHiddenState != 0) != test.sticks {
			t.Errorf("%s: %v", test.body, r)
		}
	}
}

// Texts that make a reader look ahead again and again end within the test's time limit only if it is bounded.
func TestNestedTexts(t *testing.T) {
	c := small(t, true)
	for _, piece := range []string{"set_config(", "pg_create_physical_replication_slot(", "FOR EXECUTE ", "EXECUTE format(", "EXECUTE q; ", ", a(", "a.",
		"EXECUTE (", "CREATE TEMP FUNCTION ", "BEGIN CREATE TEMP FUNCTION ", "BEGIN SET a.", ") .lastval ", "'set_config(' EXECUTE x; ", "pg_temp.", "LOOP DO $a$ ",
		"EXECUTE x 'set_config(' || ", "FOR EXECUTE '$1' INTO ", "FOR EXECUTE '$1' USING ", "DECLARE a text := (", "EXECUTE a || b; ",
		"LOOP ALTER TABLE t SET ( ", "LOOP ALTER TABLE t ADD c int, "} {
		text := strings.Repeat(piece, 200_000/len(piece))
		c.IndirectEffectsOf([]byte(text))
		c.IndirectEffectsOf([]byte("DO $$BEGIN " + text + "$$"))
	}
}

// The quick look never finds less than the reader, and neither panics.
func FuzzReach(f *testing.F) {
	for _, file := range []string{"testdata/reach.sql", "testdata/dynamic.sql"} {
		script, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		for line := range strings.Lines(string(script)) {
			text, _, _ := strings.Cut(line, "-->")
			f.Add(text)
		}
	}
	catalogs := []*Catalog{of(f), small(f, false)}
	f.Fuzz(func(t *testing.T, text string) {
		for _, c := range catalogs {
			r := sqlAnalyzer{c: c, sourceText: sourceText{l: sqltext.NewLexer([]byte(text))}, isClientSQL: true}
			slow := r
			if slow.analyze(); r.tryFastPath() && !slow.l.Ambiguous && slow.Flags&(LeavesHiddenState|ReadsCurrval)&^r.Flags != 0 {
				t.Errorf("quickly %v, slowly %v", r.SideEffects, slow.SideEffects)
			}
			c.IndirectEffectsOf([]byte(text))
		}
		for _, language := range []string{"sql", "plpgsql", "plperl"} {
			analyzeFunctionSource(&bodyAnalysis{}, []byte(text), language)
		}
		analyzeNodeTree(&bodyAnalysis{}, []byte(text))
		Fetch(fakecatalog.Rows(strings.Split("F|1|0\n"+text+"\nZ|0", "\n")), nil, FetchOptions{ForStandbyReads: true})
	})
}
