package sessions

import (
	"testing"

	. "fencepost/test/e2e"
)

// A long statement is analysed beside the event loop. Until that has been done with the new catalog, what it leaves reaches nobody else.
func TestLongStatementOutlivesItsCatalog(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "", "default_pool_size = 1", CatalogStaysKnown)
	c, other := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	const define = "CREATE OR REPLACE FUNCTION f() RETURNS int LANGUAGE sql AS "
	other.Does(t, define+"'SELECT 1'")
	l.KnowsCatalog(other)
	c.Says(t, "1 2 D[1] C[SELECT 1] Z[I]", Script(Parse("s", tooLongToRead("SELECT f()")), RunNamed("s"), Sync)...)
	other.Does(t, define+"'SET app.tenant = 2; SELECT setseed(0.5); SELECT 1'")
	l.KnowsCatalog(other)
	pid, err := other.Query("SELECT pg_backend_pid()")
	Must(t, err)
	Await(t, "the new analysis pins the client", func() bool {
		c.Says(t, "2 D[1] C[SELECT 1] Z[I]", Script(RunNamed("s"), Sync)...)
		c.Asks(t, ShowTenant, "2.")
		if isPinned(l, c, "session") {
			return true
		}
		other.Asks(t, "SELECT pg_backend_pid() = "+pid, "f")
		return false
	})
}
