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
