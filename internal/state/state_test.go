package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

var doesNames = []string{"sets", "resets", "resets-all", "keeps", "frees", "listens", "hidden", "sticks", "sequences", "leaves", "reinterprets", "too-long", "clears"}

func (d Does) String() string {
	var on []string
	for i, name := range doesNames {
		if d&(1<<i) != 0 {
			on = append(on, name)
		}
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
				r := Read([]byte(sql + "\x00"))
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
				if r.Statements != 1 {
					fmt.Fprintf(&out, " statements=%d", r.Statements)
				}
				out.WriteByte('\n')
			}
			return out.String()
		})
	})
}

func FuzzRead(f *testing.F) {
	for _, sql := range []string{"SET a.b = 'x'", "SELECT set_config('a', E'\\'', f(x))", "LISTEN a; UNLISTEN *", "DO $a$SET a.b=1$a$", "/*/**/", `U&"a"`, "$1$"} {
		f.Add([]byte(sql))
	}
	f.Fuzz(func(t *testing.T, sql []byte) {
		r := Read(sql)
		if r == nil {
			return
		}
		for _, c := range r.Channels {
			if c.Start < 0 || c.End < c.Start || c.End > len(sql) {
				t.Errorf("%q: %+v", sql, c)
			}
		}
	})
}

func BenchmarkRead(b *testing.B) {
	for _, sql := range []string{
		"SELECT abalance FROM pgbench_accounts WHERE aid = 12345;\x00",
		"SELECT count(*), max(a.mtime) FROM orders a WHERE a.customer IN (1, 2, 3) AND coalesce(a.state, 'x') = 'open'\x00",
		"/* app:shop */ SELECT id FROM orders WHERE lower(state) = 'open' LIMIT 1\x00",
		"INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (1, 2, 3, 4, CURRENT_TIMESTAMP);\x00",
	} {
		b.Run(sql[:20], func(b *testing.B) {
			text := []byte(sql)
			b.ReportAllocs()
			for b.Loop() {
				if Read(text) != nil {
					b.Fatal("not harmless")
				}
			}
		})
	}
}

func TestIntoAtEveryPlace(t *testing.T) {
	for i := range 24 * 24 {
		for word, want := range map[string]bool{"into": true, "InTO": true, "int": false, "nto": false, "in to": false} {
			if sql := strings.Repeat(" ", i/24) + word + strings.Repeat("i", i%24); hasInto([]byte(sql)) != want {
				t.Errorf("%q: want %t", sql, want)
			}
		}
	}
}
