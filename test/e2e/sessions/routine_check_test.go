package sessions

import (
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// checkedGroup has a catalog that is checked often, on a server that logs what it gets.
type checkedGroup struct {
	*Group
	client *Raw
}

func startCheckedGroup(t *testing.T, lines ...string) checkedGroup {
	g := NewGroup(t, Front{
		Lines: append(lines, `catalog_interval = "400ms"`),
		Conf:  map[string]string{"log_statement": "all", "log_connections": "on", "log_lock_waits": "on", "deadlock_timeout": "500ms"},
	})
	g.SQL("CREATE TABLE t (n int)", "GRANT ALL ON t TO PUBLIC", "CREATE ROLE tenant", "GRANT tenant TO "+AnyUser)
	return checkedGroup{g, MustLogin(t, g.Transaction())}
}

// awaitChecks has the client write until the server has got that many checks in a row without a login.
func (g checkedGroup) awaitChecks(count int) {
	g.T.Helper()
	g.awaitChecksBetween(count, "INSERT INTO t VALUES (1)")
}

func (g checkedGroup) awaitChecksBetween(count int, write string) {
	g.T.Helper()
	before := len(g.Node.Log())
	Await(g.T, "checks without a login", func() bool {
		g.client.Does(g.T, write)
		logged := g.Node.Log()[before:]
		sinceLogin := logged[max(strings.LastIndex(logged, "connection authorized: user="+AnyUser), 0):]
		return strings.Count(sinceLogin, LookMark) >= count
	})
}

func TestRoutineCheckLeavesThePoolAndItsClientAsTheyAre(t *testing.T) {
	t.Parallel()
	g := startCheckedGroup(t)
	c := g.client
	c.Does(t, "SET ROLE tenant", "SET lock_timeout = '1h'", "SET search_path = public", "SET client_encoding = 'LATIN1'")
	g.awaitChecks(5)
	c.Asks(t, "SELECT concat_ws(' ', current_user, current_setting('lock_timeout'), current_setting('search_path'))", "tenant 1h public")
	Same(t, "server connections", len(g.Rows("SHOW SERVERS")), 1)
}

// On a server that is short of CPU, every statement takes this long.
func TestRoutineCheckOutwaitsASlowStatement(t *testing.T) {
	t.Parallel()
	g := startCheckedGroup(t)
	g.awaitChecksBetween(5, "INSERT INTO t SELECT 1 FROM pg_sleep(0.03)")
}

func TestRoutineCheckNeedsNoPrivilegeOfTheClientsRole(t *testing.T) {
	t.Parallel()
	g := startCheckedGroup(t)
	g.SQL("REVOKE SELECT ON pg_statistic_ext FROM PUBLIC", "GRANT SELECT ON pg_statistic_ext TO "+AnyUser)
	g.client.Does(t, "SET ROLE tenant")
	g.awaitChecks(3)
	Same(t, "refusals", strings.Count(g.Node.Log(), "permission denied"), 0)
}

func TestRoutineCheckNeedsNoResetQuery(t *testing.T) {
	t.Parallel()
	g := startCheckedGroup(t, "server_reset_query_always = true")
	g.awaitChecks(7)
	logged := g.Node.Log()
	const forTheLogin = 1
	if resets, writes := strings.Count(logged, "DISCARD ALL"), strings.Count(logged, "INSERT INTO t "); resets > writes+forTheLogin {
		t.Errorf("%d resets after %d statements", resets, writes)
	}
}

func TestRoutineCheckFindsNewCode(t *testing.T) {
	t.Parallel()
	g := startCheckedGroup(t, "default_pool_size = 1")
	other := MustLogin(t, g.Transaction())
	g.awaitChecks(3)
	g.SQL("CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET work_mem = '7MB'; RETURN NULL; END$$",
		"CREATE TRIGGER fire AFTER INSERT ON t EXECUTE FUNCTION fire()")
	g.awaitChecks(5)
	g.Logs("functions touch the session", "public.fire")
	g.client.Does(t, "INSERT INTO t VALUES (1)")
	other.Asks(t, "SHOW work_mem", "4MB")
	g.client.Asks(t, "SHOW work_mem", "7MB")
}

func TestRoutineCheckWaitsForNoLockOnAPoolsConnection(t *testing.T) {
	t.Parallel()
	g := startCheckedGroup(t, "default_pool_size = 1")
	g.awaitChecks(3)
	pooled := g.Rows("SHOW SERVERS")[0]["remote_pid"]
	locker := g.Admin()
	defer pgcluster.HangUp(locker)
	_, err := locker.Exec(t.Context(), "BEGIN; "+blockCatalogReads)
	Must(t, err)
	Await(t, "a read has waited for the lock", func() bool {
		g.client.Does(t, "SELECT txid_current()")
		return strings.Contains(g.Node.Log(), "still waiting for")
	})
	Same(t, "waits of the pool's connection", strings.Count(g.Node.Log(), "process "+pooled+" still waiting"), 0)
	g.client.Asks(t, "SELECT pg_backend_pid()::text", pooled)
}
