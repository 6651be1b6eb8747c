package statements

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	. "fencepost/test/e2e"
)

// A Parse that the server skips does not replace the unnamed statement, however many of them are under way.
func TestSkippedParsesLeaveTheUnnamedStatement(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	direct, through, other := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	failure := Execute("missing", 0)
	skipsOne := Script(failure, Run("SELECT 'skipped'"), Sync)
	skipsTwo := Script(failure, Run("SELECT 'skipped too'"), Run("SELECT 'also skipped'"), Sync)
	dropsIt := Script(Query("SELECT 'simple'"))
	both := func(requests ...[]pgproto3.FrontendMessage) {
		t.Helper()
		messages := slices.Concat(requests...)
		want, err := direct.Exchange(len(requests), messages...)
		Must(t, err)
		got, err := through.Exchange(len(requests), messages...)
		Must(t, err)
		Same(t, "answers", got, want)
	}
	for _, pipeline := range [][][]pgproto3.FrontendMessage{
		{skipsTwo, skipsOne},
		{skipsTwo, skipsTwo, skipsTwo},
		{skipsOne, dropsIt, skipsOne},
		{skipsTwo, dropsIt, skipsTwo},
	} {
		both(Script(Run("SELECT 'first'"), Sync))
		both(pipeline...)
		other.Does(t, "SELECT 1") // The connection loses the unnamed statement.
		both(Script(RunNamed(""), Sync))
	}
}
