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
