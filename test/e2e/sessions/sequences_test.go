package sessions

import (
	"fmt"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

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
				l := NewNumbersLab(t, cache, "default_pool_size = 1", CatalogStaysKnown, `lastval_wait = "20ms"`)
				l.SQL(c.setUp)
				other, reader := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
				l.KnowsCatalog(other)
				other.Does(t, "INSERT INTO a DEFAULT VALUES")
				last := len(c.reads) - 1
				reader.Does(t, c.reads[:last]...)
				if got, err := reader.Query(c.reads[last]); err == nil || !strings.Contains(err.Error(), "55000") {
					t.Errorf("got %q, %v; want 55000", got, err)
				}
			})
		}
	}
}

// A client's own number from before is no answer either, if it has drawn a later one elsewhere.
func TestNoOlderNumber(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 2", `lastval_wait = "0s"`)
	c, one, two := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	one.Does(t, "BEGIN")
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	two.Does(t, "BEGIN")
	one.Does(t, "COMMIT")
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	one.Does(t, "BEGIN")
	two.Does(t, "COMMIT")
	c.Says(t, "T E[55000] Z[I]", Query("SELECT lastval()"))
}

// PDO's lastInsertId, as its driver sends it, from the first request on.
func TestLastInsertID(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 4", `lastval_wait = "10s"`) // beside the other tests a client may be slow
	l.Clients(l.Transaction(), 40, func(who int, c *Raw) error {
		for round := range 5 {
			if _, err := c.Exchange(1, Parse("pdo_stmt_1", fmt.Sprintf("INSERT INTO a (who) VALUES (%d)", who)), Sync); err != nil {
				return err
			}
			if _, err := c.Exchange(1, Bind("", "pdo_stmt_1"), Execute("", 0), Sync); err != nil {
				return err
			}
			if _, err := c.Query("DEALLOCATE pdo_stmt_1"); err != nil {
				return err
			}
			id, err := c.Query([]string{"SELECT LASTVAL()", "SELECT CURRVAL('a_id_seq')"}[round%2])
			if err != nil {
				return err
			}
			if got, err := c.Query(fmt.Sprint("SELECT max(id) FROM a WHERE who = ", who)); err != nil || got != id {
				return fmt.Errorf("client %d was told %s, and has inserted %s: %v", who, id, got, err)
			}
		}
		return nil
	})
}

// Clients that never ask waste neither a sequence's cache nor, for long, the pool.
func TestNumbersNobodyAsksFor(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 50, "default_pool_size = 1", `lastval_wait = "10ms"`, `catalog_interval = "1h"`)
	clients := []*Raw{MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())}
	l.KnowsCatalog(clients[0])
	for i := range 6 {
		clients[i%2].Does(t, "BEGIN", "INSERT INTO a DEFAULT VALUES", "COMMIT")
	}
	Same(t, "the last number", l.Value("SELECT max(id)::text FROM a"), "6")

	l = NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "3100ms"`, `catalog_interval = "1h"`)
	one, two := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(one)
	one.Does(t, "INSERT INTO a DEFAULT VALUES")
	two.Does(t, "INSERT INTO a DEFAULT VALUES")
	Same(t, "connections held behind one hold in vain", l.Rows("SHOW SERVERS")[0]["state"], "idle")
}

// asyncpg prepares with a Flush, and binds behind the answer.
func TestLastvalBehindAFlush(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	Must(t, other.Send(Query("SELECT 1")))
	l.Waiting(1)
	Must(t, c.Send(Parse("s", "SELECT lastval()"), Flush))
	_, err := c.First("1")
	Must(t, err)
	c.Says(t, "2 D[1] C[SELECT 1] Z[I]", Bind("", "s"), Execute("", 0), Sync)
}

// The time that the server takes for a Parse does not count against lastval_wait.
func TestCurrvalOutlastsItsSlowParse(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 2", `lastval_wait = "2s"`)
	c, locker, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	locker.Does(t, "BEGIN", "SAVEPOINT unlocked", "LOCK plain")
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	Must(t, other.Send(Query("SELECT 1")))
	l.Waiting(1)
	Must(t, locker.Send(Query("SELECT pg_sleep(2.2); ROLLBACK TO unlocked")))
	c.Says(t, "1 Z[I]", Parse("s", "SELECT currval('a_id_seq') + count(*) FROM plain"), Sync)
	c.Says(t, "2 D[1] C[SELECT 1] Z[I]", Bind("", "s"), Execute("", 0), Sync)
}

// Each slow Parse begins lastval_wait anew, but a client that waits for the connection still gets its turn.
func TestSlowParsesDoNotKeepAConnectionForGood(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 2", `lastval_wait = "300ms"`)
	c, locker, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	locker.Does(t, "BEGIN", "SAVEPOINT unlocked")
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	Must(t, other.Send(Query("DELETE FROM a")))
	Await(t, "the other client's statement has run", func() bool {
		locker.Does(t, "LOCK plain")
		Must(t, c.Send(Parse("", "SELECT count(*) FROM plain"), Sync))
		locker.Does(t, "SELECT pg_sleep(0.4)", "ROLLBACK TO unlocked")
		c.Says(t, "1 Z[I]")
		rows, err := locker.Query("SELECT count(*) FROM a")
		Must(t, err)
		return rows == "0"
	})
}

// A request that comes in pieces is judged when it is whole.
func TestLastvalInPieces(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	Must(t, other.Send(Query("SELECT 1")))
	l.Waiting(1)
	Must(t, c.Send(Parse("", "SELECT lastval()")))
	l.Waiting(1) // a round trip, so that the Parse arrives by itself
	c.Says(t, "1 2 D[1] C[SELECT 1] Z[I]", Bind("", ""), Execute("", 0), Sync)
}

// Dynamic SQL in a trigger may ask, too.
func TestNoNumberForOpaqueCode(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "0s"`)
	l.SQL("CREATE TABLE rules AS SELECT 'SELECT lastval()' AS rule", "GRANT ALL ON rules TO PUBLIC",
		"CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$DECLARE q text := (SELECT rule FROM rules); BEGIN EXECUTE q INTO NEW.id; RETURN NEW; END$$",
		"CREATE TRIGGER g BEFORE INSERT ON plain FOR EACH ROW EXECUTE FUNCTION f()")
	other, reader := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	other.Does(t, "INSERT INTO a DEFAULT VALUES")
	reader.Says(t, "E[55000] Z[I]", Query("INSERT INTO plain DEFAULT VALUES"))
}

// The client keeps its connection for lastval(), and the rest of its CopyData must not be taken for its next request.
func TestCopyFailsInTheMiddleOfAMessage(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", `lastval_wait = "10s"`)
	c := MustLogin(t, l.Transaction())
	c.Does(t, "CREATE TABLE t (id serial, n int)")
	Must(t, c.Send(Query("COPY t (n) FROM STDIN")))
	_, err := c.First("G")
	Must(t, err)
	err = c.Write([]byte("d\x00\x00\x00\x06x\n" + "d\x00\x00\x00\x0c1\n"))
	Must(t, err)
	Must(t, c.Expect("E[22P02] Z[I]"))
	err = c.Write([]byte("2\n3\n4\n" + "c\x00\x00\x00\x04"))
	Must(t, err)
	c.Asks(t, "SELECT count(*) FROM t", "0")
}
