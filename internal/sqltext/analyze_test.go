package sqltext

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

var doesNames = []string{"sets", "resets", "resets-all", "keeps", "frees", "listens", "hidden", "sticks", "sequences", "leaves", "reinterprets", "too-long", "clears", "calls"}

func (d SessionEffects) String() string {
	var on []string
	for i, name := range doesNames {
		if d&(1<<i) != 0 {
			on = append(on, name)
		}
	}
	if d&LoadsLibrary != 0 {
		on = append(on, "loads")
	}
	return strings.Join(on, " ")
}

// Each line of a "read" is a text of its own; \n and \x80 are what they are in Go.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				sql := strings.TrimSuffix(line, "\n")
				sql = strings.NewReplacer(`\n`, "\n", `\x80`, "\x80").Replace(sql)
				f := Analyze([]byte(sql+"\x00"), nil)
				r := f.Session
				if r == nil || r.SettingsCreated != "" && f.IsSessionNeutral() {
					out.WriteString("-\n")
					continue
				}
				fmt.Fprintf(&out, "%v", r.Effects)
				if len(r.SettingNames) > 0 {
					fmt.Fprintf(&out, " names=%q", r.SettingNames)
				}
				if len(r.UserFunctions) > 0 {
					fmt.Fprintf(&out, " functions=%q", r.UserFunctions)
				}
				for _, c := range r.ListenCommands {
					fmt.Fprintf(&out, " unlisten=%v %q in %q", c.Unlisten, c.Channel, sql[c.Start:c.End])
				}
				if f.StatementCount != 1 {
					fmt.Fprintf(&out, " statements=%d", f.StatementCount)
				}
				out.WriteByte('\n')
			}
			return out.String()
		})
	})
}

// The quick look says nothing that reading would not, and whoever listens for names gets the same facts.
func FuzzRead(f *testing.F) {
	for _, sql := range []string{"SET a.b = 'x'", "SELECT set_config('a', E'\\'', f(x))", "LISTEN a; UNLISTEN *", "DO $a$SET a.b=1$a$", "/*/**/", `U&"a"`, "$1$",
		"SELECT a. lower(1)", "SELECT f -- lower\n(1)", "/**/ INSERT INTO a.b (c) VALUES (now())", "UPDATE t SET a = abs(1);", "ROLLBACK TO s", "DROP DATABASE d",
		"UPDATE A("} {
		f.Add([]byte(sql))
	}
	f.Fuzz(func(t *testing.T, sql []byte) {
		facts := Analyze(sql, nil)
		if other := Analyze(sql, new(counted)); !reflect.DeepEqual(facts, other) {
			t.Fatalf("%q: %+v, with names %+v", sql, facts, other)
		}
		r := analyzer{Lexer: NewLexer(sql)}
		read := r.analyzeStatements()
		if _, ok := analyzeFastPath(NewLexer(sql), nil); ok && !r.Ambiguous {
			if read.Kind != facts.Kind || read.TxnEffect != facts.TxnEffect || read.StatementCount != 1 || r.UserFunctions != nil || r.Effects&^(RunsUnseenCode|MayPinSession|AffectsParsing) != 0 {
				t.Fatalf("%q: %+v, but read %+v %+v", sql, facts, read, r.SessionReport)
			}
		}
		for _, c := range r.ListenCommands {
			if c.Start < 0 || c.End < c.Start || c.End > len(sql) {
				t.Errorf("%q: %+v", sql, c)
			}
		}
	})
}

// ormText is 2 kB as an ORM writes them, with the comment of sqlcommenter.
var ormText = "SELECT " + strings.Repeat(`"shop_order"."customer_id", `, 62) + `COUNT("shop_order"."id") AS n FROM "shop_order" WHERE ("shop_order"."id" IN (1, 2, 3)` +
	` AND lower("shop_order"."state") = 'open') LIMIT 21 /*controller='orders',traceparent='00-5bd66ef5095369c7b0d1f8f4bd33716a-c532cb4098ac3dd2-01'*/`

var usual = []struct{ name, sql string }{
	{"point", "SELECT abalance FROM pgbench_accounts WHERE aid = 12345;"},
	{"calls", "SELECT count(*), max(a.mtime) FROM orders a WHERE a.customer IN (1, 2, 3) AND coalesce(a.state, 'x') = 'open'"},
	{"comment", "/* app:shop */ SELECT id FROM orders WHERE lower(state) = 'open' LIMIT 1"},
	{"insert", "INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (1, 2, 3, 4, CURRENT_TIMESTAMP);"},
	{"begin", "BEGIN"},
	{"local", "SET LOCAL app.tenant = 1; SELECT set_config('app.user', 'x', true)"},
	{"orm", ormText},
	{"orm-with", "WITH x AS (SELECT 1) " + ormText},
}

func BenchmarkRead(b *testing.B) {
	names := new(counted)
	for _, c := range usual {
		text := []byte(c.sql + "\x00")
		run := func(name string, f func()) {
			b.Run(c.name+"/"+name, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					f()
				}
			})
		}
		run("facts", func() { Analyze(text, nil) })
		run("names", func() { Analyze(text, names) })
		run("shape", func() { hashes(text) })
	}
}

func TestIntoAtEveryPlace(t *testing.T) {
	for i := range 24 * 24 {
		for word, want := range map[string]bool{"into": true, "InTO": true, "int": false, "nto": false, "in to": false} {
			if sql := strings.Repeat(" ", i/24) + word + strings.Repeat("i", i%24); containsFourLetters([]byte(sql), "into") != want {
				t.Errorf("%q: want %t", sql, want)
			}
		}
	}
}

func TestMentionsSessionAdvisoryLock(t *testing.T) {
	for sql, want := range map[string]bool{
		"SELECT run('SELECT pg_advisory_lock(1)')":                                      true,
		"SELECT run('SELECT pg_advisory_lock(1)') AS exact":                             true,
		"SELECT pg_advisory_xact_lock(1), run('SELECT PG_TRY_ADVISORY_LOCK(2)')":        true,
		"SELECT run('SELECT pg_advisory_lock_shared(1), pg_advisory_xact_lock(2)')":     true,
		"SELECT run('SELECT pg_advisory_xact_lock(1), pg_try_advisory_xact_lock(2)')":   false,
		"SELECT run('SELECT pg_try_advisory_xact_lock_shared(id) FROM advisory_locks')": false,
		"SELECT run('SELECT 1')": false,
	} {
		if got := MentionsSessionAdvisoryLock([]byte(sql)); got != want {
			t.Errorf("%q: got %t, want %t", sql, got, want)
		}
	}
}
