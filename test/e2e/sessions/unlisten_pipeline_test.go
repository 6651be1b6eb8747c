package sessions

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// An UNLISTEN that has committed stays in force, whatever fails after it in a pipeline that was not yet there when the lease began.
func TestUnlistenInAPipeline(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", CatalogStaysKnown)
	l.KnowsCatalog(MustLogin(t, l.Transaction()))
	const blocked = "SELECT pg_advisory_xact_lock(1)"
	for name, pipeline := range map[string]struct {
		first, later []pgproto3.FrontendMessage
		requests     int
	}{
		"an error":    {Script(Query(blocked)), Script(Query("UNLISTEN a"), Query("SELECT 1/0")), 3},
		"two batches": {Script(Query(blocked)), Script(Run("UNLISTEN a"), Sync, Run("SELECT 1/0"), Sync), 3},
		"one batch":   {Script(Run(blocked), Run("UNLISTEN a"), Run("COMMIT"), Run("SELECT 1/0"), Sync), nil, 1},
		"a savepoint": {Script(Query(blocked)), Script(Query("BEGIN; UNLISTEN a; SAVEPOINT s; ROLLBACK TO s; COMMIT")), 2},
	} {
		c := MustLogin(t, l.Transaction())
		c.Does(t, "LISTEN a; LISTEN last")
		release := l.Hold()
		Must(t, c.Send(pipeline.first...))
		l.Eventually(1, "wait_event = 'advisory'")
		Must(t, c.Send(pipeline.later...))
		l.Waiting(0) // This round trip lets those messages arrive.
		release()
		_, err := c.Answers(pipeline.requests)
		Must(t, err)
		c.Does(t, "SELECT 1")
		l.SQL("NOTIFY a", "NOTIFY last")
		if heard, err := c.First("A"); err != nil || !strings.Contains(heard, "A[last") {
			t.Errorf("%s: the client hears %s, %v", name, heard, err)
		}
		c.Terminate()
	}
}
