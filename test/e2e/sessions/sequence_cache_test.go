package sessions

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

const (
	insertOrder = "INSERT INTO orders DEFAULT VALUES"
	// runRule runs SELECT lastval(), which no analysis of the code can show.
	runRule = "SELECT run_rule()"
)

// startCacheLab has a pool of one, and a sequence that caches 1000 numbers.
func startCacheLab(t *testing.T, version, ddl string, lines ...string) (l *Lab, one, two *Raw) {
	l = NewLab(t, version, append([]string{"default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "0s"`}, lines...)...)
	l.SQL(`CREATE TABLE orders (id serial); ALTER SEQUENCE orders_id_seq CACHE 1000;
		CREATE TABLE rules AS SELECT 'SELECT lastval()' AS rule;
		CREATE FUNCTION run_rule(OUT got bigint) LANGUAGE plpgsql AS 'DECLARE q text := (SELECT rule FROM rules); BEGIN EXECUTE q INTO got; END';
		GRANT ALL ON orders, orders_id_seq, rules TO PUBLIC;` + ddl)
	one, two = MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(one)
	return l, one, two
}

func TestOpaqueCodeGetsNoCachedValueOfAnother(t *testing.T) {
	t.Parallel()
	requests := []struct {
		name     string
		before   []string
		readies  int
		messages []any
	}{
		{"alone", nil, 1, []any{Query(runRule)}},
		{"in a block", []string{"BEGIN", "SELECT 1"}, 1, []any{Query(runRule)}},
		{"bound in a block", []string{"BEGIN", "SELECT 1"}, 1, []any{Run(runRule), Sync}},
		{"after a lock", []string{"BEGIN"}, 1, []any{Query("LOCK rules; " + runRule)}},
		{"pinned", []string{"SELECT pg_advisory_lock(1)"}, 1, []any{Query(runRule)}},
		{"in a pipeline", nil, 2, []any{Query("SELECT 1"), Query(runRule)}},
		{"after a skipped batch", []string{"BEGIN"}, 3, []any{Run("SELECT 1/0"), Run(runRule), Sync, Query("ROLLBACK AND CHAIN"), Run(runRule), Sync}},
	}
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l, owner, _ := startCacheLab(t, version, "")
			for _, request := range requests {
				owner.Does(t, insertOrder)
				for _, address := range []Place{l.Direct(), l.Transaction()} {
					c := MustLogin(t, address)
					c.Does(t, request.before...)
					answers, err := c.Exchange(request.readies, Script(request.messages...)...)
					Must(t, err)
					Mentions(t, request.name, answers, "E[55000]")
					c.Does(t, "ROLLBACK", "SELECT pg_advisory_unlock_all()")
					c.Terminate()
				}
			}
		})
	}
}

func TestClientsThatNeverAskKeepCachedNumbers(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l, one, two := startCacheLab(t, version, "CREATE VIEW last_order AS SELECT currval('orders_id_seq')")
			lastKey := func() int {
				key, err := strconv.Atoi(l.Value("SELECT max(id)::text FROM orders"))
				Must(t, err)
				return key
			}
			insertTwelve := func() {
				for range 2 {
					one.Does(t, insertOrder)
					two.Does(t, "BEGIN", insertOrder, "COMMIT")
					l.SQL("CREATE TABLE passing (n int); DROP TABLE passing")
					one.Does(t, insertOrder)
					pinned := MustLogin(t, l.Transaction())
					pinned.Does(t, "SELECT pg_advisory_lock(1)", insertOrder)
					pinned.Terminate()
					two.Does(t, insertOrder)
					one.Does(t, insertOrder)
				}
			}
			insertTwelve()
			Same(t, "the last key, as in one direct session", lastKey(), 12)

			// The first call in an expression comes too late, but the retry works.
			two.Does(t, "BEGIN", insertOrder)
			two.Says(t, "E[55000] Z[E]", Query("SELECT lastval() + 0"))
			two.Does(t, "ROLLBACK", "BEGIN", insertOrder)
			two.Asks(t, "SELECT lastval()", "1001")
			two.Does(t, "COMMIT")
			insertTwelve()
			if key := lastKey(); key > 4000 {
				t.Errorf("after one call of lastval(), the key has reached %d", key)
			}
		})
	}
}

// A client that connects for each request is new when its BEGIN arrives, so only its INSERT shows that it will ask.
func TestNewClientsReadTheirCachedValues(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"", "resolve_commits = true"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			l, _, _ := startCacheLab(t, "", "CREATE VIEW last_order AS SELECT currval('orders_id_seq')", setting)
			for round := range 6 {
				c := MustLogin(t, l.Transaction())
				c.Does(t, "BEGIN", "SELECT 1")
				key := strconv.Itoa(round*1000 + 1)
				if insert := insertOrder + " RETURNING id"; round%2 == 0 {
					c.Asks(t, insert, key)
				} else {
					c.Says(t, "1 2 D["+key+"] C[INSERT 0 1] Z[T]", Script(Run(insert), Sync)...)
				}
				c.Asks(t, []string{"SELECT lastval()", runRule}[round/3], key)
				c.Does(t, "COMMIT")
				c.Terminate()
			}
		})
	}
}

func TestFirstReadAfterAnInsertAmongCachedValues(t *testing.T) {
	t.Parallel()
	const lastval, insertNote = "SELECT lastval()", "INSERT INTO items (note) VALUES ('a')"
	cases := []struct {
		key, before, insert, read string
		isExtended                bool
		want                      string
	}{
		{key: "serial", insert: insertNote, read: lastval, want: "D[1]"},
		{key: "serial", before: "BEGIN", insert: insertNote, read: lastval, want: "D[1]"},
		{key: "int GENERATED ALWAYS AS IDENTITY (CACHE 50)", insert: "INSERT INTO items DEFAULT VALUES", read: lastval, isExtended: true, want: "D[1]"},
		{key: "serial", insert: "INSERT INTO public.items VALUES (DEFAULT, 'a')", read: "SELECT CURRVAL('items_id_seq') AS id", want: "D[1]"},
		{key: "serial", insert: "INSERT INTO items (note, id) VALUES (concat(1, 2), DEFAULT)", read: "SELECT currval('public.items_id_seq')", want: "D[1]"},
		{key: "serial", insert: insertNote, read: "SELECT currval('orders_id_seq')", want: "E[55000]"},
		{key: "serial", insert: "INSERT INTO items (ID) VALUES (7)", read: lastval, want: "E[55000]"},
		{key: "serial", insert: "INSERT INTO items VALUES (7)", read: lastval, isExtended: true, want: "E[55000]"},
		{key: "serial", insert: "INSERT INTO items (note, id) VALUES ((ROW('a'::text, 7)).*)", read: lastval, want: "E[55000]"},
		{key: "serial", insert: insertNote + " LIMIT 0", read: lastval, want: "E[55000]"},
		{key: "serial", insert: "INSERT INTO items (note) VALUES (1/0)", read: lastval, want: "E[55000]"},
	}
	for _, version := range Versions(t, "12", "", "18", "19") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, version, "default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "10s"`)
			l.SQL("CREATE TABLE orders (id serial); ALTER SEQUENCE orders_id_seq CACHE 1000 RESTART 100")
			// Each run has a table of its own. An earlier INSERT there shows Fencepost that nobody reads its values.
			for i := range 2 * len(cases) {
				l.SQL(fmt.Sprintf("CREATE TABLE items%d (gone int, id %s, note text); ALTER TABLE items%[1]d DROP gone", i, cases[i/2].key))
			}
			l.SQL("GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC; GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO PUBLIC")
			l.KnowsCatalog(MustLogin(t, l.Transaction()))
			for i := range 2 * len(cases) {
				test, at := cases[i/2], []Place{l.Direct(), l.Transaction()}[i%2]
				named := strings.NewReplacer("items", "items"+strconv.Itoa(i)).Replace
				other, c := MustLogin(t, at), MustLogin(t, at)
				other.Does(t, named("INSERT INTO items SELECT WHERE false"), "SELECT 1", insertOrder, "SELECT 1")
				var answers string
				for _, sql := range []string{test.before, named(test.insert), named(test.read)} {
					request := Script(Query(sql))
					if test.isExtended {
						request = Script(Run(sql), Sync)
					}
					var err error
					answers, err = c.Exchange(1, request...)
					Must(t, err)
				}
				Mentions(t, at.Name+": "+test.insert, answers, test.want)
				c.Does(t, "ROLLBACK")
			}
		})
	}
}
