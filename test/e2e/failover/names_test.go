package failover

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
	"fencepost/test/kit/tcpproxy"
)

// A name moves while the old server stays writable. Writes follow it where timelines cannot decide; another cluster needs FORGET, and the
// old one gets no writes meanwhile.
func TestNameMovesFromAWriter(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"Aurora", "another cluster"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			z := NewZone(t)
			var g *Group
			var next *pgcluster.Node
			if kind == "Aurora" {
				g = StartGroup(t, Front{Standbys: 1})
				g.AsAurora("orders")
				next = g.Nodes[1]
				Promoted(t, next)
				Must(t, next.Configure(map[string]string{"aurora.self": "west-0", "aurora.all": "west-0"}))
			} else {
				g, next = StartGroup(t, Front{}), StartGroup(t, Front{}).Node
			}
			z.Lead("db.test", g.Node)
			g.Settings.Zone, g.Settings.Shard = z, fmt.Sprintf("hosts = [%q]", z.Addr("db.test"))
			g.Pooler = StartPooler(t, g.Settings)
			g.Writes(g.Node)
			z.Lead("db.test", next)
			g.Logs("has moved between two writable servers")
			if kind != "Aurora" {
				g.Elects(nil, "unhealthy failover")
				Await(t, "the hint", func() bool { return strings.Contains(g.Shard()["hint"], "FORGET") })
				g.Command("FORGET main")
			}
			g.Writes(next)
		})
	}
}

// routeByName ends TLS at addr, and passes each connection to the server of the name that it asks for.
func routeByName(t *testing.T, addr string, servers map[string]*pgcluster.Node) {
	pair := testcert.New(t).Issue("localhost", nil)
	cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	Must(t, err)
	tcpproxy.Listen(t, addr, func(nc net.Conn) {
		if _, err := io.ReadFull(nc, make([]byte, len(AskTLS))); err != nil {
			return
		}
		_, _ = nc.Write([]byte("S")) // the handshake tells
		client := tls.Server(nc, &tls.Config{Certificates: []tls.Certificate{cert}})
		if client.Handshake() != nil || servers[client.ConnectionState().ServerName] == nil {
			return
		}
		tcpproxy.To(servers[client.ConnectionState().ServerName].Addr(), tcpproxy.Join)(client)
	})
}

// Names at one address lead to different servers, in either order and with roles. Two names of one server stay one host.
func TestNamesAtOneAddress(t *testing.T) {
	t.Parallel()
	z := NewZone(t)
	g := StartGroup(t, Front{Standbys: 1})
	primary, standby := g.Nodes[0], g.Nodes[1]
	routes := map[string]*pgcluster.Node{"primary.test": primary, "alias.test": primary, "standby.test": standby}
	routeByName(t, z.Addr("127.0.0.1"), routes)
	for name := range routes {
		z.Names[name] = "127.0.0.1"
	}
	z.Write()
	for _, list := range []string{`"primary.test:PORT", "alias.test:PORT", "standby.test:PORT"`, `"standby.test:PORT", "primary.test:PORT"`,
		`"primary.test:PORT", {addr = "standby.test:PORT", role = "replica"}`} {
		g.Settings.Zone, g.Settings.Shard = z, "server_tls_sslmode = \"require\"\nhosts = ["+strings.ReplaceAll(list, "PORT", z.Port)+"]"
		g.Pooler = StartPooler(t, g.Settings)
		g.Writes(primary)
		g.Reads("standby", standby)
		Same(t, "hosts of "+list, len(g.Rows("SHOW REPLICATION")), 2)
		g.Pooler.Finish(t)
	}
}
