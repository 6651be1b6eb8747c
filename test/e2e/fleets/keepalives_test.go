package fleets

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

const (
	showKeepalives = `SELECT concat_ws(' ', current_setting('tcp_keepalives_idle'), current_setting('tcp_keepalives_interval'),
		current_setting('tcp_keepalives_count'), current_setting('tcp_user_timeout'))`
	// A tcp_user_timeout would end the session of a client that reads a large result slowly.
	shortKeepalives   = "5 2 9 0"
	serversKeepalives = "300 30 4 0"
)

// startKeepaliveGroup starts a server with keepalives of its own, and prepares the settings of a fleet of one.
func startKeepaliveGroup(t *testing.T, limit int) *Group {
	return StartGroup(t, Front{
		Lines: []string{"default_pool_size = 1"},
		Conf:  map[string]string{"tcp_keepalives_idle": "300", "tcp_keepalives_interval": "30", "tcp_keepalives_count": "4", "log_connections": "on"},
		Sections: fmt.Sprintf("[fleet]\nname = \"one\"\nbind = %q\nsecret_key = %q\nfleet_size = 1\nfleet_max_server_connections = %d\n",
			FreeAddr(t), fleet.Key, limit),
	})
}

// awaitKeepalives waits until new clients have these keepalives.
func awaitKeepalives(t *testing.T, at Place, want string) {
	t.Helper()
	Await(t, "the keepalives are "+want, func() bool {
		c := MustLogin(t, at)
		defer c.Terminate()
		got, err := c.Query(showKeepalives)
		Must(t, err)
		return got == want
	})
}

func TestKeepalivesOutlastResetsAndYieldToClients(t *testing.T) {
	t.Parallel()
	g := startKeepaliveGroup(t, serverLimit)
	g.Pooler = StartPooler(t, g.Settings)
	for _, at := range []Place{g.Transaction(), g.Session()} {
		awaitKeepalives(t, at, shortKeepalives)
		for _, reset := range []string{"RESET ALL", "DISCARD ALL", "RESET tcp_keepalives_idle"} {
			c := MustLogin(t, at)
			c.Does(t, "SET tcp_keepalives_idle = 77")
			c.Asks(t, showKeepalives, "77 2 9 0")
			c.Does(t, reset)
			c.Asks(t, showKeepalives, shortKeepalives)
			c.Terminate()

			c = MustLogin(t, at, "options", "-c tcp_keepalives_idle=88")
			c.Asks(t, showKeepalives, "88 2 9 0")
			c.Does(t, reset)
			c.Asks(t, showKeepalives, "88 2 9 0")
			c.Terminate()
		}
		MustLogin(t, at).Asks(t, showKeepalives, shortKeepalives)
	}
}

func TestKeepalivesYieldToARoleAndADatabase(t *testing.T) {
	t.Parallel()
	g := startKeepaliveGroup(t, serverLimit)
	g.Pooler = StartPooler(t, g.Settings)
	for _, object := range []string{"ROLE " + AnyUser, "DATABASE " + g.DB, "ROLE ALL"} {
		awaitKeepalives(t, g.Session(), shortKeepalives)
		g.SQL("ALTER " + object + " SET tcp_keepalives_idle = 600")
		for _, wantedLogins := range []int{2, 1} { // The pool remembers what its first login has found.
			g.Command("RECONNECT")
			g.Command("WAIT_CLOSE")
			before := len(g.Node.Log())
			c := MustLogin(t, g.Session())
			c.Asks(t, showKeepalives, "600 30 4 0")
			c.Terminate()
			Same(t, "logins", strings.Count(g.Node.Log()[before:], "connection authorized: user="+AnyUser+" database="+g.DB+"\n"), wantedLogins)
		}
		g.SQL("ALTER " + object + " RESET ALL")
		g.Command("RECONNECT")
	}
}

func TestKeepalivesFollowAReloadOfTheLimit(t *testing.T) {
	t.Parallel()
	g := startKeepaliveGroup(t, 0)
	g.Pooler = StartPooler(t, g.Settings)
	reload := func(limit int) {
		const key = "fleet_max_server_connections"
		g.Pooler.Edit(t, func(text string) string { return ReplaceLine(text, key, fmt.Sprint(key, " = ", limit)) })
		g.Command("RELOAD")
	}
	session := MustLogin(t, g.Session())
	session.Asks(t, showKeepalives, serversKeepalives)
	MustLogin(t, g.Transaction()).Asks(t, showKeepalives, serversKeepalives)

	reload(serverLimit)
	awaitKeepalives(t, g.Transaction(), shortKeepalives)
	session.Asks(t, showKeepalives, serversKeepalives)

	reload(0)
	g.Command("RECONNECT transaction")
	awaitKeepalives(t, g.Transaction(), serversKeepalives)
}

// The pooler in between would pass the startup parameters on.
func TestNoKeepalivesBehindAnotherPooler(t *testing.T) {
	t.Parallel()
	g := startKeepaliveGroup(t, serverLimit)
	between := StartPooler(t, Settings{Host: g.Node.Addr(), DBName: g.DB})
	g.Settings.DBName = "session"
	g.Settings.Shard = fmt.Sprintf("hosts = [%q]\nmonitor_user = %q\nmonitor_dbname = \"transaction\"", between.Addr, AnyUser)
	g.Pooler = StartPooler(t, g.Settings)
	c := MustLogin(t, g.Transaction())
	c.Asks(t, showKeepalives, serversKeepalives)
	g.Command("RECONNECT")
	c.Asks(t, showKeepalives, serversKeepalives)
}
