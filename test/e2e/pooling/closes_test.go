package pooling

import (
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// The pool's only connection is taken, so an answer shows that the request has needed none.
func TestDeferredBeginAmongCloses(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1", DeferBegin, `query_wait_timeout = "1h"`)
	direct, through, holder := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	both := func(requests ...[]pgproto3.FrontendMessage) {
		t.Helper()
		for _, request := range requests {
			want, err := direct.Exchange(1, request...)
			Must(t, err)
			through.Says(t, want, request...)
		}
	}
	closes := Script(CloseStatement("old"), ClosePortal("C_1"))
	unnamed := Script(CloseStatement(""), ClosePortal(""))
	prepare := Script(CloseStatement("old"), CloseStatement("b"), Parse("old", "SELECT 1"), Parse("b", "BEGIN"), Parse("", "SELECT 2"), Sync)
	rollback := Script(Query("ROLLBACK"))
	for _, begin := range [][]pgproto3.FrontendMessage{
		Script(closes, unnamed, Query("BEGIN")),
		Script(closes, unnamed, Run("BEGIN"), Sync),
		Script(Parse("", "BEGIN"), closes, Bind("", ""), closes, DescribePortal(""), closes, Execute("", 0), closes, Sync),
		Script(Run("BEGIN"), unnamed, Sync),
		Script(unnamed, RunNamed("b"), closes, Sync),
		Script(RunNamed("b"), CloseStatement("b"), Sync),
	} {
		for _, next := range [][]pgproto3.FrontendMessage{Once("old"), Once("b"), Once(""), Script(DescribePortal(""), Sync)} {
			both(prepare)
			holder.Does(t, "BEGIN; SELECT 1")
			both(begin)
			holder.Does(t, "ROLLBACK")
			both(next, rollback)
		}
	}

	holder.Does(t, "BEGIN; SELECT 1")
	both(Script(Query("BEGIN")), Script(closes, Query("BEGIN")), Script(closes, Run("COMMIT"), Sync))
	holder.Does(t, "ROLLBACK")

	// These Close messages make the request fail, so it needs a server.
	for _, failing := range [][]pgproto3.FrontendMessage{
		Script(CloseStatement("b"), Once("b")),
		Script(CloseStatement(""), Once("")),
		Script(Parse("", "BEGIN"), CloseStatement(""), Once("")),
		Script(Bind("", "b"), ClosePortal(""), Execute("", 0), Sync),
		Script(&pgproto3.Close{ObjectType: 'X'}, Once("b")),
	} {
		both(prepare, Script(Parse("", "BEGIN"), Sync), failing, rollback)
	}
}
