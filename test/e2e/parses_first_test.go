package e2e

import "testing"

// A request has all its Parses in front. Its lastval() must work although the connection has another client's numbers.
func TestLastvalWithAllParsesInFront(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "0s"`)
	mustLogin(t, l.transaction()).does(t, "INSERT INTO a DEFAULT VALUES")
	parses := script(parse("insert", "INSERT INTO a DEFAULT VALUES"), parse("last", "SELECT lastval()"), parse("one", "SELECT 1"))
	mustLogin(t, l.transaction()).says(t, "1 1 1 2 C[INSERT 0 1] 2 D[2] C[SELECT 1] 2 D[1] C[SELECT 1] Z[I]",
		script(parses, runNamed("insert"), runNamed("last"), runNamed("one"), sync_)...)
}

// Fencepost holds back a Bind whose Parse is in an earlier request that is not answered yet. That must not part the client from the
// connection on which the same pipeline has called nextval().
func TestLastvalLaterInAPipeline(t *testing.T) {
	t.Parallel()
	l := newNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	c.does(t, "INSERT INTO a DEFAULT VALUES")
	must(t, other.send(query("SELECT 1")))
	l.waiting(1)
	got, err := c.exchange(3, script(parse("last", "SELECT lastval()"), parse("five", "SELECT 5"), runNamed("last"), sync_,
		runNamed("five"), sync_, runNamed("last"), sync_)...)
	must(t, err)
	same(t, "the answers", got, "1 1 2 D[1] C[SELECT 1] Z[I] 2 D[5] C[SELECT 1] Z[I] 2 D[1] C[SELECT 1] Z[I]")
}
