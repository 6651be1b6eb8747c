package frontend

import (
	"fmt"
	"hash/maphash"
	"reflect"
	"strings"
	"testing"

	"fencepost/internal/wire"
)

// Whatever has come before, a text has the facts of its own reading.
func TestReadingsAreThoseOfTheText(t *testing.T) {
	r := readings{seed: maphash.MakeSeed()}
	for range 3 {
		for _, sql := range []string{"SELECT set_config('a.b', 'c', 1::bool)", "SELECT set_config('a.b', 'c', 0::bool)", "SELECT set_config('a. 2', 'c', false)",
			"SELECT set_config('a. 3', 'c', false)", `SELECT "f 2"()`, `SELECT "f 3"()`, "SELECT '/*', 1 -- */", "SELECT '/*', f() -- */",
			"SELECT 10; LISTEN a", "SELECT 100; LISTEN a", "LISTEN a /* b */;", "BEGIN", "COMMIT", "ROLLBACK", ""} {
			p := wire.AppendQuery(nil, sql)
			if got, want := r.read(p).facts, textFacts(p); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %+v, want %+v", sql, got, want)
			}
		}
	}
}

func TestWhichReadingsAreKept(t *testing.T) {
	r := readings{seed: maphash.MakeSeed()}
	kept := func(sql string) bool { return r.read(wire.AppendQuery(nil, sql)).kept != nil }
	for i := range 3 {
		if got := kept(fmt.Sprintf(`SELECT "a" FROM t WHERE n = %d /*trace='%[1]d'*/`, 10+i)); got != (i > 0) {
			t.Errorf("sight %d: kept is %v", i+1, got)
		}
	}
	for i := range 3 {
		if kept(fmt.Sprintf("SELECT 'x%d'", i)) || kept("ALTER ROLE a PASSWORD 'b'") {
			t.Error("a text is kept that does not repeat, or may have a password")
		}
	}
	for i := range 400 {
		if kept(fmt.Sprintf("SELECT '%d%s'", i/2, strings.Repeat("x", 30<<10))); r.bytes > maxKeysBytes {
			t.Fatalf("%d bytes are kept", r.bytes)
		}
	}
}
