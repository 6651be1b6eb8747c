package failover

import (
	"fmt"
	"testing"

	. "fencepost/test/e2e"
)

// The primary is found although each lookup first waits for a name server that is down.
func TestFirstNameServerIsSilent(t *testing.T) {
	t.Parallel()
	z := NewZone(t)
	servers := z.NameServers(2)
	g := StartGroup(t, Front{})
	z.Lead("in-hosts.test", g.Node)
	servers[1].Answers(z.Names["in-hosts.test"])
	g.Settings.Zone = z
	g.Settings.Shard = fmt.Sprintf("hosts = [%q]", z.Addr("db.test"))
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
}

// A server that needs seconds for each login is elected, answers auth_query, and passes check --connect.
func TestServerWithSlowLogins(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, lines ...string) *Group {
		g := StartGroup(t, Front{Lines: append(lines, `server_connect_timeout = "45s"`)})
		g.SQL("CREATE ROLE unlisted LOGIN PASSWORD 'secret' IN ROLE " + SCRAMUsers)
		Must(t, g.Node.Configure(map[string]string{"pre_auth_delay": "6"}))
		return g
	}
	t.Run("election", func(t *testing.T) {
		t.Parallel()
		g := start(t)
		g.Pooler = StartPooler(t, g.Settings)
		g.Writes(g.Node)
	})
	t.Run("check", func(t *testing.T) {
		t.Parallel()
		g := start(t)
		g.Pooler = StartPooler(t, g.Settings)
		g.Checkup(true)
	})
	t.Run("auth_query", func(t *testing.T) {
		t.Parallel()
		g := start(t, `auth_type = "scram-sha-256"`, `auth_user = "postgres"`)
		g.Settings.Shard, g.Settings.Host = "", g.Node.Addr()
		g.Pooler = StartPooler(t, g.Settings)
		c, err := Connect(t.Context(), g.Transaction(), "unlisted", "secret")
		Must(t, err)
		Should(t, c.Close(t.Context()))
	})
}

// A promoted standby is elected although its monitor has to log in again, which takes seconds.
func TestFailoverWithSlowLogins(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	g.Writes(old)
	admin, err := next.Connect(t.Context(), "postgres")
	Must(t, err)
	defer admin.Close(t.Context())
	Must(t, next.Configure(map[string]string{"pre_auth_delay": "4"}))
	Must(t, old.Kill())
	_, err = admin.Exec(t.Context(), `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
		WHERE backend_type = 'client backend' AND pid <> pg_backend_pid(); SELECT pg_promote()`)
	Must(t, err)
	g.Node = next
	g.Writes(next)
}

// Each login of check --connect has its own server_connect_timeout, also after a database has refused the monitor.
func TestCheckWithSeveralSlowLogins(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Lines: []string{`server_connect_timeout = "11s"`}})
	g.SQL("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC")
	Must(t, g.Node.Configure(map[string]string{"pre_auth_delay": "6"}))
	g.Pooler = StartPooler(t, g.Settings)
	g.Checkup(true)
}
