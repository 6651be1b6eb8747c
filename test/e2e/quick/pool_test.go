package quick

import (
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// oneConnection makes all clients of a test share one server connection.
const oneConnection = "default_pool_size = 1"

func TestLoginWithSCRAMAndTLS(t *testing.T) {
	t.Parallel()
	ca := testcert.New(t)
	l := NewLab(t, anyVersion, TLSLines("require", ca.Issue("localhost", nil), `auth_type = "scram-sha-256"`)...)
	at := l.Transaction()
	connect := func(password, sslmode string) (*pgconn.PgConn, error) {
		cfg, err := pgconn.ParseConfig(fmt.Sprintf("host=%s port=%d dbname=%s user=%s sslmode=%s sslrootcert=%s",
			at.Host(), at.Port(), at.Database, AppUser, sslmode, ca.CA))
		Must(t, err)
		cfg.Password = password
		return pgconn.ConnectConfig(t.Context(), cfg)
	}

	conn, err := connect(AppPassword, "verify-full")
	Must(t, err)
	defer conn.Close(t.Context())
	results, err := conn.Exec(t.Context(), "SELECT current_user").ReadAll()
	Must(t, err)
	Same(t, "the user", string(results[0].Rows[0][0]), AppUser)

	_, err = connect("wrong", "verify-full")
	Same(t, "a wrong password", sqlstate(err), "28P01")
	_, err = connect(AppPassword, "disable")
	Same(t, "a login without TLS", sqlstate(err), "28000")
}

func sqlstate(err error) string {
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		return refusal.Code
	}
	return fmt.Sprint(err)
}

func TestTransactionsShareASmallPool(t *testing.T) {
	t.Parallel()
	l := NewLab(t, anyVersion, "default_pool_size = 2")
	l.SQL("CREATE TABLE visits (client int, pid int DEFAULT pg_backend_pid())", "GRANT ALL ON visits TO PUBLIC")
	l.Clients(l.Transaction(), 20, func(i int, c *Raw) error {
		insert := Says(fmt.Sprintf("INSERT INTO visits VALUES (%d)", i), "C[INSERT 0 1] Z[T]")
		return c.Hold(Conversation{
			BeginTurn, insert, RollbackTurn,
			BeginTurn, insert, Says("COMMIT", "C[COMMIT] Z[I]"),
		})
	})
	Same(t, "rows and clients", l.Value("SELECT count(*) || ' ' || count(DISTINCT client) FROM visits"), "20 20")
	Same(t, "at most two connections", l.Value("SELECT (count(DISTINCT pid) <= 2)::text FROM visits"), "true")
}

func TestPreparedStatementsStayWithTheirClient(t *testing.T) {
	t.Parallel()
	l := NewLab(t, anyVersion, oneConnection)
	first := MustLogin(t, l.Transaction())
	second := MustLogin(t, l.Transaction())
	first.Says(t, "1 Z[I]", Parse("s", "SELECT $1::int + 1"), Sync)
	second.Says(t, "E[26000] Z[I]", Once("s", "1")...)
	second.Says(t, "1 Z[I]", Parse("s", "SELECT $1::int * 10"), Sync)
	first.Says(t, "2 D[5] C[SELECT 1] Z[I]", Once("s", "4")...)
	second.Says(t, "2 D[40] C[SELECT 1] Z[I]", Once("s", "4")...)

	// The new server connection has never seen the statement.
	before := l.PIDs()
	l.Command("RECONNECT")
	l.Eventually(0, "pid = "+before)
	first.Says(t, "2 D[8] C[SELECT 1] Z[I]", Once("s", "7")...)

	first.Says(t, "3 Z[I]", CloseStatement("s"), Sync)
	first.Says(t, "E[26000] Z[I]", Once("s", "1")...)
	second.Says(t, "2 D[70] C[SELECT 1] Z[I]", Once("s", "7")...)
}

func TestSettingsStayWithTheirClient(t *testing.T) {
	t.Parallel()
	l := NewLab(t, anyVersion, oneConnection)
	first := MustLogin(t, l.Transaction(), "application_name", "first")
	second := MustLogin(t, l.Transaction(), "application_name", "second")
	const settings = "SELECT concat_ws(' ', current_setting('application_name'), current_setting('work_mem'), current_setting('search_path'))"
	second.Does(t, "SET work_mem = '2MB'")
	first.Does(t, "SET search_path = tenant", "SET work_mem = '7MB'")
	first.Does(t, "BEGIN", "SET work_mem = '9MB'", "ROLLBACK")
	second.Asks(t, settings, `second 2MB "$user", public`)
	first.Asks(t, settings, "first 7MB tenant")
}

func TestTemporaryTableStaysWithItsClient(t *testing.T) {
	t.Parallel()
	l := NewLab(t, anyVersion, "default_pool_size = 2")
	owner := MustLogin(t, l.Transaction())
	other := MustLogin(t, l.Transaction())
	owner.Does(t, "CREATE TEMP TABLE mine AS SELECT 7")
	other.Says(t, "E[42P01] Z[I]", Query("TABLE mine"))
	owner.Asks(t, "TABLE mine", "7")
}

func TestCancelHitsOnlyItsOwnQuery(t *testing.T) {
	t.Parallel()
	l := NewLab(t, anyVersion, oneConnection)
	first := MustLogin(t, l.Transaction())
	second := MustLogin(t, l.Transaction())
	release := l.Hold()
	Must(t, first.Blocked("first"))
	Must(t, first.Cancel(l.Pooler.Addr))
	Must(t, first.Expect("E[57014] Z[I]"))

	// The second client now runs on the connection that the first one had.
	Must(t, second.Blocked("second"))
	Must(t, first.Cancel(l.Pooler.Addr))
	release()
	Must(t, second.Expect("C[DO] Z[I]"))
}

// The connection breaks after the server has committed and before its answer arrives.
func TestUnansweredCommitIsResolved(t *testing.T) {
	t.Parallel()
	l, snare := SnaredLab(t, anyVersion)
	l.Set("resolve_commits = true", CatalogStaysKnown)
	c := MustLogin(t, l.Transaction())
	l.KnowsCatalog(c)
	Must(t, c.Hold(Conversation{BeginTurn, InsertTurn}))
	snare.Set("COMMIT")
	c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
	Same(t, "requests that the snare has missed", len(snare.Set()), 0)
	Same(t, "rows", l.Value("SELECT count(*)::text FROM w"), "1")
}
