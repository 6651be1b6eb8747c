package cancel

import (
	"testing"

	. "fencepost/test/e2e"
)

// With a synchronous standby, a read in session mode is cancelled only after a check. The pool's idle connections have the place that it needs.
func TestCancelCheckAtAFullServer(t *testing.T) {
	t.Parallel()
	l := NewGroup(t, Front{Lines: []string{"default_pool_size = 3"}}).Lab
	l.SQL("CREATE VIEW nap AS SELECT pg_sleep(600)::text", "GRANT SELECT ON nap TO PUBLIC")
	l.AwaitStandby("away")
	l.Whole(l.Session(), 3)
	c := MustLogin(t, l.Session())
	Must(t, c.Send(Query("SELECT * FROM nap")))
	l.Eventually(1, "wait_event = 'PgSleep'")
	l.SQL("SET synchronous_commit = local; ALTER ROLE " + AnyUser + " CONNECTION LIMIT 3")
	c.Reset()
	l.Eventually(0, "wait_event = 'PgSleep'")
}
