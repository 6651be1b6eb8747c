package failover

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

// Fencepost starts while nothing of its shard is there, says so, and serves as soon as a server is.
func TestStartsWithoutServers(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	at := StartRelay(t, "")
	const nowhere = "no-such-host.invalid:5432"
	g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]", nowhere, at.Addr())
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(nil, "unhealthy")
	g.Notes(nowhere, "role=unknown", "note=no-such-host.invalid")
	g.Notes(at.Addr(), "role=unknown", "note=refused a connection")
	withShortWait(g, func() { g.LoginRefused(nowhere, at.Addr()) })
	g.Logs(`"level":"warn"`, at.Addr(), "monitor cannot see its host")
	g.Logs(`"level":"warn"`, nowhere)
	Lead(at, g.Node.Addr())
	g.Writes(g.Node)
}

// A shard whose hosts are all standbys serves reads; writes go to one of them once it is promoted. With failover_policy =
// refuse nobody waits for that, at a login neither.
func TestAllStandbys(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{`query_wait_timeout = "1h"`, `client_login_timeout = "1h"`}})
	standby := g.Nodes[1]
	g.Settings.Shard = Hosts(standby) + "\nfailover_policy = \"refuse\""
	g.Pooler = StartPooler(t, g.Settings)
	g.Reads("standby", standby)
	g.Reads("prefer-standby", standby)
	g.LoginRefused(standby.Addr() + ": it is in recovery")
	g.Logs(`"level":"warn"`, "main has no primary: ", standby.Addr()+": it is in recovery")
	g.Promote(standby)
	g.Elects(standby, "healthy")
	g.Writes(standby)
	g.Logs("primary of main is now "+standby.Addr()+" (timeline 2), after ", " s without one")
}

// An address of the shard that another cluster has taken over gets nothing, not even when nobody else is left.
func TestStrangerAtAReusedAddress(t *testing.T) {
	t.Parallel()
	g, stranger := StartGroup(t, Front{Standbys: 1}), StartGroup(t, Front{})
	at := StartRelay(t, g.Nodes[1].Addr())
	g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]", g.Node.Addr(), at.Addr())
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	g.Reads("standby", g.Nodes[1])
	Lead(at, stranger.Node.Addr())
	g.Notes(at.Addr(), "role=foreign", "note=another cluster", "reads=no")
	g.Logs("foreign", at.Addr())
	g.Writes(g.Node)
	g.Reads("prefer-standby", g.Node)
	Must(t, g.Node.Kill())
	g.Elects(nil, "unhealthy failover")
	withShortWait(g, func() {
		g.NoPrimary(at.Addr() + ": it belongs to another cluster")
		unserved(g, "any")
	})
	Lead(at, g.Nodes[1].Addr())
	g.Reads("standby", g.Nodes[1])
	g.Promote(g.Nodes[1])
	g.Writes(g.Nodes[1])
	Same(t, "the stranger's writes", stranger.Value("SELECT count(*)::text FROM written"), "0")
}

// A process that knows no system identifier, started while the primary is down and its address leads to another cluster's
// writable server: two standbys of the shard contradict that, so nobody gets writes until a person says who is right.
func TestStrangerAtTheStart(t *testing.T) {
	t.Parallel()
	g, stranger := StartGroup(t, Front{Standbys: 2}), StartGroup(t, Front{})
	Must(t, g.Node.Kill())
	g.Settings.Shard = Hosts(stranger.Node, g.Nodes[1], g.Nodes[2])
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(nil, "unhealthy")
	g.Logs("shard: disagreement", stranger.Node.Addr())
	withShortWait(g, func() {
		g.LoginRefused("the hosts belong to different clusters", stranger.Node.Addr()+" has system identifier")
	})
	g.Promote(g.Nodes[1])
	withShortWait(g, func() { g.LoginRefused("the hosts belong to different clusters") })
	g.Pooler.Edit(t, func(text string) string {
		return strings.Replace(text, Hosts(stranger.Node, g.Nodes[1], g.Nodes[2]), Hosts(g.Nodes[1:]...), 1)
	})
	g.Command("RELOAD")
	g.Elects(g.Nodes[1], "healthy")
	g.Writes(g.Nodes[1])
	Same(t, "the stranger's writes", stranger.Value("SELECT count(*)::text FROM written"), "0")
}

// A stranger that alone answers at first is served, and so stays the shard's cluster until a person names the right one.
func TestStrangerAnswersFirst(t *testing.T) {
	t.Parallel()
	g, stranger := StartGroup(t, Front{}), StartGroup(t, Front{})
	late := StartRelay(t, "")
	list := fmt.Sprintf("hosts = [%q, %q]", stranger.Node.Addr(), late.Addr())
	g.Settings.Shard = fmt.Sprintf("%s\nstate_file = %q", list, filepath.Join(t.TempDir(), "main.state"))
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(stranger.Node, "healthy")
	Lead(late, g.Node.Addr())
	g.Logs("shard: foreign", late.Addr())
	id := g.Value("SELECT system_identifier::text FROM pg_control_system()")
	g.Pooler.Edit(t, func(text string) string { return strings.Replace(text, list, list+"\nsystem_identifier = "+id, 1) })
	g.Command("RELOAD")
	g.Writes(g.Node)
}

// A monitor that cannot log in is named with the server's own words. Corrected settings need no restart.
func TestMonitorCannotLogIn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		shard []string
		code  string
		right []string
	}{
		"wrong password": {[]string{`monitor_user = "app"`, `monitor_password = "wrong"`}, "28P01", nil},
		"no such user":   {[]string{`monitor_user = "nobody_of_the_server"`, `monitor_password = "x"`}, "28000", nil},
		"no database":    {[]string{`monitor_dbname = "no database of the server"`}, "3D000", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{Shard: c.shard})
			g.Pooler = StartPooler(t, g.Settings)
			g.Notes(g.Node.Addr(), "monitor=rejected", "note="+c.code)
			g.Logs(`"level":"warn"`, g.Node.Addr(), c.code)
			g.Pooler.Edit(t, func(text string) string {
				for _, l := range c.shard {
					text = strings.Replace(text, l+"\n", "", 1)
				}
				return text
			})
			g.Command("RELOAD")
			g.Elects(g.Node, "healthy")
			g.Notes(g.Node.Addr(), "monitor=up", "role=primary")
			g.Writes(g.Node)
		})
	}
}

// While no monitor may log in, the logins of clients find the primary, and its successor after a crash.
func TestFailoverWithoutMonitors(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"hold", "refuse"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{Standbys: 1, Shard: []string{`monitor_dbname = "missing"`, fmt.Sprintf("failover_policy = %q", policy)}})
			g.Pooler = StartPooler(t, g.Settings)
			served := func() bool { _, err := g.Served(true); return err == nil }
			Await(t, "a write", served)
			Must(t, g.Nodes[0].Kill())
			g.Promote(g.Nodes[1])
			Await(t, "a write on the new primary", served)
			g.Elects(g.Nodes[1], "healthy")
		})
	}
}

// A monitor needs no privilege but what everybody has. Where that was taken away its host is named and not elected: without
// a system identifier it could be a server of any cluster.
func TestMonitorWithoutRights(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	Must(t, g.Node.Exec(t.Context(), "CREATE ROLE watcher LOGIN PASSWORD 'watches'", "REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC"))
	Must(t, g.Cluster.CatchUp(t.Context()))
	g.Settings.Shard += "\nmonitor_user = \"watcher\"\nmonitor_password = \"watches\""
	g.Pooler = StartPooler(t, g.Settings)
	g.Notes(g.Node.Addr(), "role=unknown", "monitor=up", "note=lacks its system identifier")
	withShortWait(g, func() { g.LoginRefused(g.Node.Addr() + ": its answer lacks its system identifier") })
	Must(t, g.Node.Exec(t.Context(), "GRANT EXECUTE ON FUNCTION pg_control_system() TO PUBLIC"))
	g.Elects(g.Node, "healthy")
	g.Writes(g.Node)
	g.Reads("standby", g.Nodes[1])
}

// nonsense are hosts that are no PostgreSQL servers, or none that make sense.
var nonsense = []struct {
	name   string
	script func(c *FakeConn) error
}{
	{"says nothing", (*FakeConn).Silence},
	{"closes", func(*FakeConn) error { return ErrLeave }},
	{"speaks HTTP", func(c *FakeConn) error { return c.Put([]byte("HTTP/1.1 400 Bad Request\r\n\r\n")) }},
	{"answers nothing behind the login", Always()},
	{"answers no rows", Always(Complete, Ready)},
	{"answers bytes", Always([]byte("\x00\x01\x02\x03\x04\x05\x06\x07"))},
	{"ends at each question", Always(nil)},
}

// Hosts that answer nonsense or nothing are named and never elected; a real one among them serves, and whatever comes
// behind their addresses later does.
func TestNonsenseHosts(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	at := StartRelay(t, "")
	list := []string{fmt.Sprintf("%q", at.Addr())}
	var addrs []string
	for _, n := range nonsense {
		f := StartFake(t, n.script)
		addrs, list = append(addrs, f.Addr), append(list, fmt.Sprintf("%q", f.Addr))
	}
	g.Settings.Shard = "hosts = [" + strings.Join(list, ", ") + "]"
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(nil, "unhealthy")
	withShortWait(g, func() { g.LoginRefused(addrs[0]) })
	Lead(at, g.Node.Addr())
	g.Writes(g.Node)
	for i, addr := range addrs {
		row := g.Replication(addr)
		if row["role"] != "unknown" || row["note"] == "NULL" {
			t.Errorf("a host that %s: %v", nonsense[i].name, row)
		}
	}
}
