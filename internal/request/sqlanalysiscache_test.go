package request

import (
	"fmt"
	"hash/maphash"
	"reflect"
	"strings"
	"testing"

	"fencepost/internal/sqltext"
)

// Whatever has come before, a text has the facts of its own reading.
func TestFactsAreThoseOfTheText(t *testing.T) {
	r := NewReader(maphash.MakeSeed())
	for range 3 {
		for _, sql := range []string{"SELECT set_config('a.b', 'c', 1::bool)", "SELECT set_config('a.b', 'c', 0::bool)", "SELECT set_config('a. 2', 'c', false)",
			"SELECT set_config('a. 3', 'c', false)", `SELECT "f 2"()`, `SELECT "f 3"()`, "SELECT '/*', 1 -- */", "SELECT '/*', f() -- */",
			"SELECT 10; LISTEN a", "SELECT 100; LISTEN a", "LISTEN a /* b */;", "BEGIN", "COMMIT", "ROLLBACK", ""} {
			m := message(query(sql))
			if got, want := r.AnalyseSQL(m).Facts, sqltext.Analyze(m.Body, nil); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %+v, want %+v", sql, got, want)
			}
		}
	}
}

func TestWhichTextsAreRemembered(t *testing.T) {
	r := NewReader(maphash.MakeSeed())
	kept := func(sql string) bool { return r.AnalyseSQL(message(query(sql))).cached != nil }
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
		kept(fmt.Sprintf("SELECT '%d%s'", i/2, strings.Repeat("x", 30<<10)))
		if r.sqlCache.keyBytes > maxCacheBytes {
			t.Fatalf("%d bytes are kept", r.sqlCache.keyBytes)
		}
	}
}

// A session that looks ahead at a request and then relays it must not make a text look like one that repeats.
func TestLookingAheadIsNoRepetition(t *testing.T) {
	r := NewReader(maphash.MakeSeed())
	p := encode(query("SELECT 'once'"))
	r.Read(p, nil, nil)
	r.Read(p, nil, nil)
	if m, _ := FirstMessage(p); r.AnalyseSQL(m).cached != nil {
		t.Error("the text is remembered")
	}
}
