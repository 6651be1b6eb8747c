package e2e

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/cluster"
	"fencepost/soak/fleet"
	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

// shardShows waits until a column of a member's SHOW SHARDS contains a text.
func shardShows(t *testing.T, m *fleet.Member, column, part string) {
	t.Helper()
	var row map[string]string
	err := poll.Eventually(func() (ok bool, err error) {
		row, err = m.Shard(t.Context())
		return strings.Contains(row[column], part), err
	})
	if err != nil {
		t.Fatalf("%s of %s lacks %q: %v: %v", column, m.Name, part, row, err)
	}
}

// A member knows of a promotion only by a report, and then finds the old primary behind the reported address.
func TestReportOutlastsAnAddressThatLeadsBack(t *testing.T) {
	t.Parallel()
	l := startFleet(t, fleet.Config{Members: 2, Lines: loginWait})
	m, old, next, ports := l.Members[0], l.Servers[0], l.Servers[1], l.Net.(*network.Ports)
	w := writeAll(t, l, 2, old)[0]
	must(t, l.Net.Cut(m.Name, l.ServerName(next)))
	promoted(t, next.Node)
	shardShows(t, m, "floor", "2")
	told := time.Now()

	ports.Lead(l.ServerName(next), old.Addr())
	must(t, next.Kill()) // no open connection may show it to the member
	must(t, l.Net.Heal(m.Name, l.ServerName(next)))
	await(t, "the member finds the old primary behind both addresses", func() bool {
		rows, err := m.Console(t.Context(), "SHOW REPLICATION")
		must(t, err)
		return rows[1]["timeline"] == "1" && rows[1]["role"] != "standby" && rows[1]["monitor"] == "up" && rows[1]["lsn"] != "NULL"
	})
	must(t, next.Start(t.Context()))
	row, err := m.Shard(t.Context())
	must(t, err)
	if row["floor"] != "2" || row["elected"] != "NULL" || !strings.Contains(row["hint"], "FORGET main") {
		t.Fatalf("beside the old primary: %v", row)
	}

	ports.Lead(l.ServerName(next), next.Addr())
	should(t, w.Await(t.Context(), next.Port, told))
	w.End()
	if n, _ := late(w, old, told); n > 0 {
		t.Errorf("the old primary acknowledged %d writes after the report", n)
	}
}

// listing has the first member list the standby in another way than the second does.
func listing(standby func(addr string) []any) fleet.Config {
	return fleet.Config{Members: 2, Lines: loginWait, Change: func(i int, s product.Settings) {
		if main := s["shards"]["main"].(product.Section); i == 0 {
			all := main["hosts"].([]string)
			main["hosts"] = append([]any{all[0]}, standby(all[1])...)
		}
	}}
}

func TestNewPrimaryIsNotListed(t *testing.T) {
	t.Parallel()
	l := startFleet(t, listing(func(string) []any { return nil }))
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	w := writeAll(t, l, 2, old)[0]
	promoted(t, next.Node)
	shardShows(t, m, "hint", "Add "+next.Front+" to hosts")
	told := time.Now()
	text, err := os.ReadFile(m.File)
	must(t, err)
	must(t, m.Rewrite(strings.Replace(string(text), old.Front, old.Front+`", "`+next.Front, 1)))
	_, err = m.Console(t.Context(), "RELOAD")
	must(t, err)
	should(t, w.Await(t.Context(), next.Port, told))
	w.End()
	if n, _ := late(w, old, told); n > 0 {
		t.Errorf("the old primary acknowledged %d writes after the report", n)
	}
}

func TestReportAboutAReplica(t *testing.T) {
	t.Parallel()
	l := startFleet(t, listing(func(addr string) []any { return []any{product.Section{"addr": addr, "role": "replica"}} }))
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	w := writeAll(t, l, 2, old)[0]
	began := promoted(t, next.Node)
	await(t, "the report is rejected", func() bool {
		return len(m.Lines(began.Add(-time.Second), "a peer's claim was rejected", "replica")) > 0
	})
	should(t, w.Await(t.Context(), old.Port, time.Now()))
}

// The primary has answered alone since the start, and its standby returns as a new cluster.
func TestServedClusterIsKept(t *testing.T) {
	t.Parallel()
	g, stranger := startGroup(t, front{}), startGroup(t, front{})
	standby := startRelay(t, "")
	g.settings.shard = fmt.Sprintf("hosts = [%q, %q]\nstate_file = %q", standby.Addr(), g.node.Addr(), filepath.Join(t.TempDir(), "main.state"))
	g.pooler = startPooler(t, g.settings)
	g.elects(g.node, "healthy")
	c := mustLogin(t, g.transaction())
	c.says(t, "C[BEGIN] C[INSERT 0 1] Z[T]", query("BEGIN; INSERT INTO written VALUES ('kept', 1)"))
	lead(standby, stranger.node.Addr())
	g.notes(standby.Addr(), "role=foreign", "reads=no")
	c.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
	c.close()
	g.writes(g.node)

	g.pooler.end(t)
	g.pooler = startPooler(t, g.settings)
	g.writes(g.node)
	same(t, "the stranger's writes", stranger.value("SELECT count(*)::text FROM written"), "0")
}

// The monitor of a healthy primary loses its connection, and new ones are refused for a while. The connections that live go on
// taking writes.
func TestRefusedConnectsCutNothing(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"reset", "terminated"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, front{})
			monitors := startRelay(t, g.node.Addr())
			address := startRelay(t, monitors.Addr())
			g.settings.shard = fmt.Sprintf("hosts = [%q]", address.Addr())
			g.pooler = startPooler(t, g.settings)
			await(t, "a primary", func() bool { return g.shard()["state"] == "healthy" })
			address.Lead(g.node.Addr())
			var clients []*raw
			for i, at := range []place{g.transaction(), g.transaction(), g.session()} {
				c := mustLogin(t, at)
				c.says(t, "C[BEGIN] C[INSERT 0 1] Z[T]", query(fmt.Sprintf("BEGIN; INSERT INTO written VALUES ('kept', %d)", i)))
				clients = append(clients, c)
			}
			waiter := mustLogin(t, g.transaction())

			address.Lead("")
			address.Down()
			if how == "reset" {
				monitors.Reset()
			} else {
				g.value("SELECT count(pg_terminate_backend(pid))::text FROM pg_stat_activity WHERE state <> 'idle in transaction' AND backend_type = 'client backend' AND pid <> pg_backend_pid()")
			}
			g.notes(address.Addr(), "note=it refused a connection")
			clients[0].says(t, "C[COMMIT] Z[I]", query("COMMIT"))
			waiter.says(t, "C[INSERT 0 1] Z[I]", query("INSERT INTO written VALUES ('meanwhile', 1)")) // on the connection that became free
			same(t, "the primary", g.shard()["elected"], address.Addr())

			address.Lead(g.node.Addr())
			for _, c := range clients[1:] {
				c.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
			}
			same(t, "rows", g.value("SELECT count(*)::text FROM written"), "4")
		})
	}
}

// A real shutdown ends every connection, and is a failover at once.
func TestShutdownIsAFailover(t *testing.T) {
	t.Parallel()
	g := newGroup(t, front{})
	mustLogin(t, g.transaction()).says(t, "C[BEGIN] C[INSERT 0 1] Z[T]", query("BEGIN; INSERT INTO written VALUES ('open', 1)"))
	g.writes(g.node) // leaves an idle connection
	must(t, g.node.Stop(t.Context(), pgcluster.Fast))
	g.logs("shard: state", `"state":"failover"`, "its shutdown was announced")
}

// A reload that replaces two keys at once leaves neither of them valid.
func TestBothFleetKeysAreReplaced(t *testing.T) {
	t.Parallel()
	key := func(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }
	file := filepath.Join(t.TempDir(), "fleet.key")
	write := func(first, second byte) {
		must(t, os.WriteFile(file, fmt.Appendln(nil, base64.StdEncoding.EncodeToString(key(first))+"\n"+base64.StdEncoding.EncodeToString(key(second))), 0o600))
	}
	write('A', 'B')
	l := startFleet(t, fleet.Config{Members: 1, Change: func(_ int, s product.Settings) { s["fleet"]["secret_key"] = "file:" + file }})
	m := l.Members[0]
	write('C', 'D')
	_, err := m.Console(t.Context(), "RELOAD")
	must(t, err)
	joinFleet(t, l, "new", func(c *cluster.Config) { c.Keys = [][]byte{key('D'), key('C')} }).sees(2)
	late := joinFleet(t, l, "outdated", func(c *cluster.Config) { c.Keys = [][]byte{key('B'), key('C')} })
	shows(t, m, "messages with another secret_key were refused")
	if alive := late.describe().Alive; alive != 1 {
		t.Errorf("a member that sends with the key B sees %d members", alive)
	}
}
