package sqltext

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

var doesNames = []string{"sets", "resets", "resets-all", "keeps", "frees", "listens", "hidden", "sticks", "sequences", "leaves", "reinterprets", "too-long", "clears", "calls"}

func (d Does) String() string {
	var on []string
	for i, name := range doesNames {
		if d&(1<<i) != 0 {
			on = append(on, name)
		}
	}
	if d&Loads != 0 {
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
				f := Read([]byte(sql+"\x00"), nil)
				r := f.Session
				if r == nil {
					out.WriteString("-\n")
					continue
				}
				fmt.Fprintf(&out, "%v", r.Does)
				if len(r.Names) > 0 {
					fmt.Fprintf(&out, " names=%q", r.Names)
				}
				if len(r.Functions) > 0 {
					fmt.Fprintf(&out, " functions=%q", r.Functions)
				}
				for _, c := range r.Channels {
					fmt.Fprintf(&out, " unlisten=%v %q in %q", c.Unlisten, c.Name, sql[c.Start:c.End])
				}
				if f.Statements != 1 {
					fmt.Fprintf(&out, " statements=%d", f.Statements)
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
		facts := Read(sql, nil)
		if other := Read(sql, new(counted)); !reflect.DeepEqual(facts, other) {
			t.Fatalf("%q: %+v, with names %+v", sql, facts, other)
		}
		r := reader{Lexer: Lex(sql)}
		read := r.read()
		if _, ok := quick(Lex(sql)); ok && !r.Unsure {
			if read.Kind != facts.Kind || read.Block != facts.Block || read.Statements != 1 || r.Functions != nil || r.Does&^(Hidden|Keeps|Reinterprets) != 0 {
				t.Fatalf("%q: %+v, but read %+v %+v", sql, facts, read, r.Report)
			}
		}
		for _, c := range r.Channels {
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
		run("facts", func() { Read(text, nil) })
		run("names", func() { Read(text, names) })
		run("shape", func() { hashes(text) })
	}
}

func TestIntoAtEveryPlace(t *testing.T) {
	for i := range 24 * 24 {
		for word, want := range map[string]bool{"into": true, "InTO": true, "int": false, "nto": false, "in to": false} {
			if sql := strings.Repeat(" ", i/24) + word + strings.Repeat("i", i%24); contains([]byte(sql), "into") != want {
				t.Errorf("%q: want %t", sql, want)
			}
		}
	}
}
