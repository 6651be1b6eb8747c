package e2e

import (
	"fmt"
	"strings"
	"testing"
)

func newNumbersLab(t *testing.T, cache int, lines ...string) *lab {
	l := newLab(t, "15", lines...)
	l.sql("CREATE TABLE a (id serial, who int)", "CREATE TABLE b (id serial)", "CREATE TABLE plain (id int)", fmt.Sprint("ALTER SEQUENCE a_id_seq CACHE ", cache),
		"GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC", "GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO PUBLIC")
	return l
}

// currval and lastval never return another client's number, however they are reached.
func TestNoNumberOfAnother(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setUp string
		reads []string
	}{
		"lastval":                  {"", []string{"SELECT lastval()"}},
		"in a block":               {"", []string{"BEGIN", "SELECT lastval()"}},
		"behind another sequence":  {"", []string{"BEGIN", "INSERT INTO b DEFAULT VALUES", "SELECT currval('a_id_seq')"}},
		"behind no sequence":       {"", []string{"INSERT INTO plain VALUES (1)", "SELECT lastval()"}},
		"while it is pinned":       {"", []string{"SELECT pg_advisory_lock(1)", "SELECT lastval()"}},
		"in a default":             {"ALTER TABLE plain ALTER id SET DEFAULT currval('a_id_seq')", []string{"INSERT INTO plain DEFAULT VALUES"}},
		"in a function in a block": {"CREATE FUNCTION f() RETURNS bigint LANGUAGE sql AS 'SELECT lastval()'", []string{"BEGIN", "SELECT f()"}},
	} {
		for _, cache := range []int{1, 50} {
			t.Run(fmt.Sprint(name, ", cache ", cache), func(t *testing.T) {
				t.Parallel()
				l := newNumbersLab(t, cache, "default_pool_size = 1", catalogStaysKnown, `lastval_wait = "20ms"`)
				l.sql(c.setUp)
				other, reader := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
				l.knowsCatalog(other)
				other.does(t, "INSERT INTO a DEFAULT VALUES")
				last := len(c.reads) - 1
				reader.does(t, c.reads[:last]...)
				if got, err := reader.query(c.reads[last]); err == nil || !strings.Contains(err.Error(), "55000") {
					t.Errorf("got %q, %v; want 55000", got, err)
				}
			})
		}
	}
}

// A client's own number from before is no answer either, if it has drawn a later one elsewhere.
func TestNoOlderNumber(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 2", `lastval_wait = "0s"`)
	c, one, two := mustLogin(t, l.transaction()), mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	one.does(t, "BEGIN")
	c.does(t, "INSERT INTO a DEFAULT VALUES")
	two.does(t, "BEGIN")
	one.does(t, "COMMIT")
	c.does(t, "INSERT INTO a DEFAULT VALUES")
	one.does(t, "BEGIN")
	two.does(t, "COMMIT")
	c.says(t, "T E[55000] Z[I]", query("SELECT lastval()"))
}

// PDO's lastInsertId, as its driver sends it, from the first request on.
func TestLastInsertID(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 4", `lastval_wait = "10s"`) // beside the other tests a client may be slow
	l.clients(l.transaction(), 40, func(who int, c *raw) error {
		for round := range 5 {
			if _, err := c.exchange(1, parse("pdo_stmt_1", fmt.Sprintf("INSERT INTO a (who) VALUES (%d)", who)), sync_); err != nil {
				return err
			}
			if _, err := c.exchange(1, bind("", "pdo_stmt_1"), execute("", 0), sync_); err != nil {
				return err
			}
			if _, err := c.query("DEALLOCATE pdo_stmt_1"); err != nil {
				return err
			}
			id, err := c.query([]string{"SELECT LASTVAL()", "SELECT CURRVAL('a_id_seq')"}[round%2])
			if err != nil {
				return err
			}
			if got, err := c.query(fmt.Sprint("SELECT max(id) FROM a WHERE who = ", who)); err != nil || got != id {
				return fmt.Errorf("client %d was told %s, and has inserted %s: %v", who, id, got, err)
			}
		}
		return nil
	})
}

// Clients that never ask waste neither a sequence's cache nor, for long, the pool.
func TestNumbersNobodyAsksFor(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 50, "default_pool_size = 1", `lastval_wait = "10ms"`, `catalog_interval = "1h"`)
	clients := []*raw{mustLogin(t, l.transaction()), mustLogin(t, l.transaction())}
	l.knowsCatalog(clients[0])
	for i := range 6 {
		clients[i%2].does(t, "BEGIN", "INSERT INTO a DEFAULT VALUES", "COMMIT")
	}
	same(t, "the last number", l.value("SELECT max(id)::text FROM a"), "6")

	l = newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "3100ms"`, `catalog_interval = "1h"`)
	one, two := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	l.knowsCatalog(one)
	one.does(t, "INSERT INTO a DEFAULT VALUES")
	two.does(t, "INSERT INTO a DEFAULT VALUES")
	same(t, "connections held behind one hold in vain", l.rows("SHOW SERVERS")[0]["state"], "idle")
}

// asyncpg prepares with a Flush, and binds behind the answer.
func TestLastvalBehindAFlush(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	c.does(t, "INSERT INTO a DEFAULT VALUES")
	must(t, other.send(query("SELECT 1")))
	l.waiting(1)
	must(t, c.send(parse("s", "SELECT lastval()"), flush))
	_, err := c.first("1")
	must(t, err)
	c.says(t, "2 D[1] C[SELECT 1] Z[I]", bind("", "s"), execute("", 0), sync_)
}

// A request that comes in pieces is judged when it is whole.
func TestLastvalInPieces(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	c.does(t, "INSERT INTO a DEFAULT VALUES")
	must(t, other.send(query("SELECT 1")))
	l.waiting(1)
	must(t, c.send(parse("", "SELECT lastval()")))
	l.waiting(1) // a round trip, so that the Parse arrives by itself
	c.says(t, "1 2 D[1] C[SELECT 1] Z[I]", bind("", ""), execute("", 0), sync_)
}

// Dynamic SQL in a trigger may ask, too.
func TestNoNumberForOpaqueCode(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "0s"`)
	l.sql("CREATE TABLE rules AS SELECT 'SELECT lastval()' AS rule", "GRANT ALL ON rules TO PUBLIC",
		"CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$DECLARE q text := (SELECT rule FROM rules); BEGIN EXECUTE q INTO NEW.id; RETURN NEW; END$$",
		"CREATE TRIGGER g BEFORE INSERT ON plain FOR EACH ROW EXECUTE FUNCTION f()")
	other, reader := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	other.does(t, "INSERT INTO a DEFAULT VALUES")
	reader.says(t, "E[55000] Z[I]", query("INSERT INTO plain DEFAULT VALUES"))
}

// The client keeps its connection for lastval(), and the rest of its CopyData must not be taken for its next request.
func TestCopyFailsInTheMiddleOfAMessage(t *testing.T) {
	t.Parallel()
	l := newLab(t, "", `lastval_wait = "10s"`)
	c := mustLogin(t, l.transaction())
	c.does(t, "CREATE TABLE t (id serial, n int)")
	must(t, c.send(query("COPY t (n) FROM STDIN")))
	_, err := c.first("G")
	must(t, err)
	err = c.write([]byte("d\x00\x00\x00\x06x\n" + "d\x00\x00\x00\x0c1\n"))
	must(t, err)
	must(t, c.expect("E[22P02] Z[I]"))
	err = c.write([]byte("2\n3\n4\n" + "c\x00\x00\x00\x04"))
	must(t, err)
	c.asks(t, "SELECT count(*) FROM t", "0")
}
