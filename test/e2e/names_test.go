package e2e

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/testcert"
)

// A name moves while the old server stays writable. Writes follow it where timelines cannot decide; another cluster needs FORGET, and the
// old one gets no writes meanwhile.
func TestNameMovesFromAWriter(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"Aurora", "another cluster"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			z := newZone(t)
			var g *group
			var next *pgcluster.Node
			if kind == "Aurora" {
				g = startGroup(t, front{standbys: 1})
				g.asAurora("orders")
				next = g.nodes[1]
				promoted(t, next)
				must(t, next.Configure(map[string]string{"aurora.self": "west-0", "aurora.all": "west-0"}))
			} else {
				g, next = startGroup(t, front{}), startGroup(t, front{}).node
			}
			z.lead("db.test", g.node)
			g.settings.zone, g.settings.shard = z, fmt.Sprintf("hosts = [%q]", z.addr("db.test"))
			g.pooler = startPooler(t, g.settings)
			g.writes(g.node)
			z.lead("db.test", next)
			g.logs("no longer resolves to it, but")
			if kind != "Aurora" {
				g.elects(nil, "unhealthy failover")
				await(t, "the hint", func() bool { return strings.Contains(g.shard()["hint"], "FORGET") })
				g.command("FORGET main")
			}
			g.writes(next)
		})
	}
}

// routeByName ends TLS at addr, and passes each connection to the server of the name that it asks for.
func routeByName(t *testing.T, addr string, servers map[string]*pgcluster.Node) {
	pair := testcert.New(t).Issue("localhost", nil)
	cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	must(t, err)
	l, err := net.Listen("tcp", addr)
	must(t, err)
	t.Cleanup(func() { l.Close() })
	pass := func(nc net.Conn) {
		defer nc.Close()
		if _, err := io.ReadFull(nc, make([]byte, len(askTLS))); err != nil {
			return
		}
		_, _ = nc.Write([]byte("S")) // the handshake tells
		client := tls.Server(nc, &tls.Config{Certificates: []tls.Certificate{cert}})
		if client.Handshake() != nil || servers[client.ConnectionState().ServerName] == nil {
			return
		}
		server, err := net.Dial("tcp", servers[client.ConnectionState().ServerName].Addr())
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(server, client); server.Close() }()
		_, _ = io.Copy(client, server)
	}
	go func() {
		for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
			go pass(nc)
		}
	}()
}

// Names at one address lead to different servers, in either order and with roles. Two names of one server stay one host.
func TestNamesAtOneAddress(t *testing.T) {
	t.Parallel()
	z := newZone(t)
	g := startGroup(t, front{standbys: 1})
	primary, standby := g.nodes[0], g.nodes[1]
	routes := map[string]*pgcluster.Node{"primary.test": primary, "alias.test": primary, "standby.test": standby}
	routeByName(t, z.addr("127.0.0.1"), routes)
	for name := range routes {
		z.names[name] = "127.0.0.1"
	}
	z.write()
	for _, list := range []string{`"primary.test:PORT", "alias.test:PORT", "standby.test:PORT"`, `"standby.test:PORT", "primary.test:PORT"`,
		`"primary.test:PORT", {addr = "standby.test:PORT", role = "replica"}`} {
		g.settings.zone, g.settings.shard = z, "server_tls_sslmode = \"require\"\nhosts = ["+strings.ReplaceAll(list, "PORT", z.port)+"]"
		g.pooler = startPooler(t, g.settings)
		g.writes(primary)
		g.reads("standby", standby)
		same(t, "hosts of "+list, len(g.rows("SHOW REPLICATION")), 2)
		g.pooler.end(t)
	}
}
