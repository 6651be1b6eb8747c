package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/pgcluster"
)

// does runs statements that must succeed.
func (c *raw) does(t testing.TB, sql ...string) {
	t.Helper()
	for _, s := range sql {
		_, err := c.query(s)
		must(t, err)
	}
}

// A client's settings travel in front of its request. Every version skips the request if they fail, keeps them if the request fails, and
// runs what cannot be in a block.
func TestPrelude(t *testing.T) {
	t.Parallel()
	for _, version := range versions(t, pgcluster.Versions()...) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, version, "default_pool_size = 1")
			role := l.db + "_role"
			l.sql("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC", "CREATE ROLE "+role)
			at := l.transaction()
			a, b := mustLogin(t, at, "application_name", "a"), mustLogin(t, at, "application_name", "b")
			a.does(t, "SET work_mem = '5MB'", "SET IntervalStyle = iso_8601", "SET TimeZone = 'Asia/Tokyo'")
			a.settings()
			b.settings()
			turn := func() {
				t.Helper()
				b.asks(t, "SELECT current_setting('work_mem') || current_setting('application_name')", "4MBb")
			}

			turn()
			a.says(t, "E[22012] Z[I]", query("SELECT 1/0"))
			a.asks(t, "SHOW work_mem", "5MB")
			turn()
			a.says(t, "N[there is no transaction in progress] C[ROLLBACK] T D[5MB] C[SHOW] Z[I]", query("ROLLBACK; SHOW work_mem"))
			turn()
			a.says(t, "E[42P01] Z[I]", query("CREATE INDEX CONCURRENTLY ON missing (n)")) // not 25001
			turn()
			a.says(t, "1 2 E[42P01] Z[I]", parse("", "VACUUM missing"), bind("", ""), execute("", 0), sync_)
			turn()
			a.says(t, "C[BEGIN] T D[serializable] C[SHOW] C[COMMIT] Z[I]", query("BEGIN ISOLATION LEVEL SERIALIZABLE; SHOW transaction_isolation; COMMIT"))
			same(t, "a is told", strings.Join(a.settings(), " "), "")
			same(t, "b is told", strings.Join(b.settings(), " "), "")

			// The server reports no change here: these are the values that it has reported last.
			b.does(t, "SET TimeZone = 'Asia/Tokyo'; SET IntervalStyle = iso_8601")
			if told := strings.Join(b.settings(), " "); !strings.Contains(told, "Asia/Tokyo") || !strings.Contains(told, "iso_8601") {
				t.Errorf("b is told %q", told)
			}

			insert := "INSERT INTO t VALUES (1)"
			for _, request := range [][]pgproto3.FrontendMessage{
				{query(insert), query(insert)},
				{parse("", insert), bind("", ""), execute("", 0), sync_, query(insert)},
				{parse("s", insert), bind("", "s"), execute("", 0), flush, sync_, query(insert)},
			} {
				l.sql("GRANT " + role + " TO " + anyUser)
				c := mustLogin(t, at)
				c.does(t, "SET ROLE "+role)
				turn()
				l.sql("REVOKE " + role + " FROM " + anyUser)
				must(t, c.send(request...))
				got, err := c.answers(1)
				check(t, "a client whose role is gone", got, err, "E[42501] EOF")
				turn()
			}
			same(t, "rows written without the role", l.value("SELECT count(*)::text FROM t"), "0")
		})
	}
}

// A prelude that fails for what another client has left costs the next one nothing.
func TestPreludeFailsForAnother(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18", "default_pool_size = 1")
	l.sql("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC")
	a, b := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	for i, request := range [][]pgproto3.FrontendMessage{
		{query("INSERT INTO t VALUES (1)"), query("SHOW log_temp_files")},
		{parse("s", "INSERT INTO t VALUES (1)"), bind("", "s"), execute("", 0), sync_, query("SHOW log_temp_files")},
	} {
		l.sql("GRANT SET ON PARAMETER log_temp_files TO " + anyUser)
		a.does(t, fmt.Sprint("SET log_temp_files = ", i))
		l.sql("REVOKE SET ON PARAMETER log_temp_files FROM " + anyUser)
		got, err := b.exchange(2, request...)
		check(t, "the next client", strings.TrimPrefix(got, "1 2 "), err, "C[INSERT 0 1] Z[I] T D[-1] C[SHOW] Z[I]")
		a = mustLogin(t, l.transaction())
	}
	same(t, "rows", l.value("SELECT count(*)::text FROM t"), "2")
}

// The last client's wish for deferrable transactions does not make the next one wait for a serializable writer.
func TestPreludeIsNotDeferred(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15", "default_pool_size = 1", `catalog_interval = "10m"`)
	a, b := mustLogin(t, l.transaction()), mustLogin(t, l.transaction())
	a.does(t, "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY, DEFERRABLE", "SELECT 1")
	mustLogin(t, l.direct()).does(t, "BEGIN ISOLATION LEVEL SERIALIZABLE", "SELECT 1")
	b.asks(t, "SHOW transaction_isolation", "read committed")
}

// Such a name depends on the client's encoding, and the server folds no letter of it.
func TestSettingNamedBeyondASCII(t *testing.T) {
	t.Parallel()
	l := newLab(t, "15", "default_pool_size = 1")
	for _, c := range []struct{ encoding, name, inUTF8 string }{{"UTF8", "app.Ä", "app.Ä"}, {"LATIN1", "app.\xe9", "app.é"}} {
		a := mustLogin(t, l.transaction(), "client_encoding", c.encoding)
		a.does(t, "SET "+c.name+" = 1")
		a.asks(t, "SHOW "+c.name, "1")
		a.close()
		mustLogin(t, l.transaction()).asks(t, "SELECT current_setting('"+c.inUTF8+"', true) IS NULL", "t")
	}
	a, b := mustLogin(t, l.transaction(), "options", "-c app.Ü=1"), mustLogin(t, l.transaction(), "client_encoding", "LATIN1")
	b.asks(t, "SHOW app.\xdc", "")
	a.asks(t, "SHOW app.Ü", "1")
}
