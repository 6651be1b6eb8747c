package sessions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// A client's settings travel in front of its request. Every version skips the request if they fail, keeps them if the request fails, and
// runs what cannot be in a block.
func TestPrelude(t *testing.T) {
	t.Parallel()
	for _, version := range Versions(t, pgcluster.Versions()...) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := NewLab(t, version, "default_pool_size = 1")
			role := l.DB + "_role"
			l.SQL("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC", "CREATE ROLE "+role)
			at := l.Transaction()
			a, b := MustLogin(t, at, "application_name", "a"), MustLogin(t, at, "application_name", "b")
			a.Does(t, "SET work_mem = '5MB'", "SET IntervalStyle = iso_8601", "SET TimeZone = 'Asia/Tokyo'")
			a.Settings()
			b.Settings()
			turn := func() {
				t.Helper()
				b.Asks(t, "SELECT current_setting('work_mem') || current_setting('application_name')", "4MBb")
			}

			turn()
			a.Says(t, "E[22012] Z[I]", Query("SELECT 1/0"))
			a.Asks(t, "SHOW work_mem", "5MB")
			turn()
			a.Says(t, "N[there is no transaction in progress] C[ROLLBACK] T D[5MB] C[SHOW] Z[I]", Query("ROLLBACK; SHOW work_mem"))
			turn()
			a.Says(t, "E[42P01] Z[I]", Query("CREATE INDEX CONCURRENTLY ON missing (n)")) // not 25001
			turn()
			a.Says(t, "1 2 E[42P01] Z[I]", Parse("", "VACUUM missing"), Bind("", ""), Execute("", 0), Sync)
			turn()
			a.Says(t, "C[BEGIN] T D[serializable] C[SHOW] C[COMMIT] Z[I]", Query("BEGIN ISOLATION LEVEL SERIALIZABLE; SHOW transaction_isolation; COMMIT"))
			Same(t, "a is told", strings.Join(a.Settings(), " "), "")
			Same(t, "b is told", strings.Join(b.Settings(), " "), "")

			// The server reports no change here: these are the values that it has reported last.
			b.Does(t, "SET TimeZone = 'Asia/Tokyo'; SET IntervalStyle = iso_8601")
			if told := strings.Join(b.Settings(), " "); !strings.Contains(told, "Asia/Tokyo") || !strings.Contains(told, "iso_8601") {
				t.Errorf("b is told %q", told)
			}

			insert := "INSERT INTO t VALUES (1)"
			for _, request := range [][]pgproto3.FrontendMessage{
				{Query(insert), Query(insert)},
				{Parse("", insert), Bind("", ""), Execute("", 0), Sync, Query(insert)},
				{Parse("s", insert), Bind("", "s"), Execute("", 0), Flush, Sync, Query(insert)},
			} {
				l.SQL("GRANT " + role + " TO " + AnyUser)
				c := MustLogin(t, at)
				c.Does(t, "SET ROLE "+role)
				turn()
				l.SQL("REVOKE " + role + " FROM " + AnyUser)
				Must(t, c.Send(request...))
				got, err := c.Answers(1)
				Check(t, "a client whose role is gone", got, err, "E[42501] EOF")
				turn()
			}
			Same(t, "rows written without the role", l.Value("SELECT count(*)::text FROM t"), "0")
		})
	}
}

// A prelude that fails for what another client has left costs the next one nothing.
func TestPreludeFailsForAnother(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	l.SQL("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC")
	a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	for i, request := range [][]pgproto3.FrontendMessage{
		{Query("INSERT INTO t VALUES (1)"), Query("SHOW log_temp_files")},
		{Parse("s", "INSERT INTO t VALUES (1)"), Bind("", "s"), Execute("", 0), Sync, Query("SHOW log_temp_files")},
	} {
		l.SQL("GRANT SET ON PARAMETER log_temp_files TO " + AnyUser)
		a.Does(t, fmt.Sprint("SET log_temp_files = ", i))
		l.SQL("REVOKE SET ON PARAMETER log_temp_files FROM " + AnyUser)
		got, err := b.Exchange(2, request...)
		Check(t, "the next client", strings.TrimPrefix(got, "1 2 "), err, "C[INSERT 0 1] Z[I] T D[-1] C[SHOW] Z[I]")
		a = MustLogin(t, l.Transaction())
	}
	Same(t, "rows", l.Value("SELECT count(*)::text FROM t"), "2")
}

// With resolve_commits, a query for the receipt and a commit travel behind the write. A prelude that fails skips those too, and
// the connection serves the next client.
func TestPreludeFailsBeforeAReceipt(t *testing.T) {
	t.Parallel()
	const insert = "INSERT INTO t VALUES (1)"
	l := NewLab(t, "18", "default_pool_size = 1", "resolve_commits = true")
	role := l.DB + "_role"
	l.SQL("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC", "CREATE ROLE "+role)
	other := MustLogin(t, l.Transaction())
	l.KnowsCatalog(other)
	for i, request := range [][]pgproto3.FrontendMessage{
		{Query(insert)},
		{Query(insert + "; " + insert)},
		{Parse("", insert), Bind("", ""), Execute("", 0), Sync},
	} {
		l.SQL("GRANT " + role + " TO " + AnyUser)
		c := MustLogin(t, l.Transaction())
		c.Does(t, "SET ROLE "+role)
		other.Does(t, "UPDATE t SET n = n")
		l.SQL("REVOKE " + role + " FROM " + AnyUser)
		process := l.PIDs()
		got, err := c.Exchange(1, request...)
		Check(t, fmt.Sprint("request ", i, " of a client whose role is gone"), got, err, "E[42501] EOF")
		other.Asks(t, "SELECT count(*) FROM t", "0")
		Same(t, "the pool's server process", l.PIDs(), process)
	}
}

// The last client's wish for deferrable transactions does not make the next one wait for a serializable writer.
func TestPreludeIsNotDeferred(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", "default_pool_size = 1", `catalog_interval = "10m"`)
	a, b := MustLogin(t, l.Transaction()), MustLogin(t, l.Transaction())
	a.Does(t, "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY, DEFERRABLE", "SELECT 1")
	MustLogin(t, l.Direct()).Does(t, "BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT 1")
	b.Asks(t, "SHOW transaction_isolation", "read committed")
}

// Such a name depends on the client's encoding, and the server folds no letter of it.
func TestSettingNamedBeyondASCII(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "15", "default_pool_size = 1")
	for _, c := range []struct{ encoding, name, inUTF8 string }{{"UTF8", "app.Ä", "app.Ä"}, {"LATIN1", "app.\xe9", "app.é"}} {
		a := MustLogin(t, l.Transaction(), "client_encoding", c.encoding)
		a.Does(t, "SET "+c.name+" = 1")
		a.Asks(t, "SHOW "+c.name, "1")
		a.Terminate()
		MustLogin(t, l.Transaction()).Asks(t, "SELECT current_setting('"+c.inUTF8+"', true) IS NULL", "t")
	}
	a, b := MustLogin(t, l.Transaction(), "options", "-c app.Ü=1"), MustLogin(t, l.Transaction(), "client_encoding", "LATIN1")
	b.Asks(t, "SHOW app.\xdc", "")
	a.Asks(t, "SHOW app.Ü", "1")
}
