package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

// A request has all its Parses in front. Its lastval() must work although the connection has another client's numbers.
func TestLastvalWithAllParsesInFront(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "0s"`)
	MustLogin(t, l.Transaction()).Does(t, "INSERT INTO a DEFAULT VALUES")
	parses := Script(Parse("insert", "INSERT INTO a DEFAULT VALUES"), Parse("last", "SELECT lastval()"), Parse("one", "SELECT 1"))
	MustLogin(t, l.Transaction()).Says(t, "1 1 1 2 C[INSERT 0 1] 2 D[2] C[SELECT 1] 2 D[1] C[SELECT 1] Z[I]",
		Script(parses, RunNamed("insert"), RunNamed("last"), RunNamed("one"), Sync)...)
}

// Fencepost holds back a Bind whose Parse is in an earlier request that is not answered yet. That must not part the client from the
// connection on which the same pipeline has called nextval().
func TestLastvalLaterInAPipeline(t *testing.T) {
	t.Parallel()
	l := NewNumbersLab(t, 1, "default_pool_size = 1", `lastval_wait = "10s"`)
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	c.Does(t, "INSERT INTO a DEFAULT VALUES")
	Must(t, other.Send(Query("SELECT 1")))
	l.Waiting(1)
	got, err := c.Exchange(3, Script(Parse("last", "SELECT lastval()"), Parse("five", "SELECT 5"), RunNamed("last"), Sync,
		RunNamed("five"), Sync, RunNamed("last"), Sync)...)
	Must(t, err)
	Same(t, "the answers", got, "1 1 2 D[1] C[SELECT 1] Z[I] 2 D[5] C[SELECT 1] Z[I] 2 D[1] C[SELECT 1] Z[I]")
}
