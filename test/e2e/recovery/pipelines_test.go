package recovery

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// The write would commit by itself if only the request with its BEGIN were refused.
func TestRefusedBeginAmongOtherStatements(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18")
	for _, opening := range [][]pgproto3.FrontendMessage{
		Script(Query("SELECT 1; BEGIN")),
		Script(Query("ROLLBACK; BEGIN")),
		Script(Run("DEALLOCATE ALL"), Run("BEGIN"), Sync),
	} {
		c := MustLogin(t, l.Transaction())
		l.Command("PAUSE transaction")
		Must(t, c.Send(Script(opening, Query(insertMark), Query("ROLLBACK"))...))
		l.Waiting(1)
		Must(t, c.Cancel(l.Pooler.Addr))
		l.Command("RESUME transaction")
		got, err := c.Answers(3)
		Check(t, "the answers", got, err, "E[57014] EOF")
	}
	Same(t, "rows", l.Value("SELECT count(*)::text FROM marks"), "0")
}

// The socket is closed while all writes but the first still wait in Fencepost.
func TestResolveRunsAPipelineBeforeTerminate(t *testing.T) {
	t.Parallel()
	l := newResolveLab(t, "18", heldMarksSchema)
	release := l.Hold()
	for _, at := range []Place{l.Transaction(), l.Session()} {
		c := MustLogin(t, at)
		writes := slices.Repeat(Script(Query(insertMark), Run(insertMark), Sync), 25)
		Must(t, c.Send(Script(writes, &pgproto3.Terminate{})...))
		c.Socket.Close()
	}
	l.Eventually(2, isHeld)
	release()
	Await(t, "all writes have committed", func() bool { return l.Value("SELECT count(*)::text FROM marks") == "100" })
}
