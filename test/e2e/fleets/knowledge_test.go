package fleets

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
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// A member knows of a promotion only by a report, and then finds the old primary behind the reported address.
func TestReportOutlastsAnAddressThatLeadsBack(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Follows: true, Members: 2, Lines: LoginWait})
	m, old, next, ports := l.Members[0], l.Servers[0], l.Servers[1], l.Net.(*network.Ports)
	w := WriteAll(t, l, 2, old)[0]
	Must(t, l.Net.Cut(m.Name, l.ServerName(next)))
	Promoted(t, next.Node)
	ShardShows(t, m, "floor", "2")
	told := time.Now()

	ports.Lead(l.ServerName(next), old.Addr())
	Must(t, next.Kill()) // no open connection may show it to the member
	Must(t, l.Net.Heal(m.Name, l.ServerName(next)))
	Await(t, "the member finds the old primary behind both addresses", func() bool {
		rows, err := m.Console(t.Context(), "SHOW REPLICATION")
		Must(t, err)
		return rows[1]["timeline"] == "1" && rows[1]["role"] != "standby" && rows[1]["monitor"] == "up" && rows[1]["lsn"] != "NULL"
	})
	Must(t, next.Start(t.Context()))
	row, err := m.Shard(t.Context())
	Must(t, err)
	if row["floor"] != "2" || row["elected"] != "NULL" || !strings.Contains(row["hint"], "FORGET main") {
		t.Fatalf("beside the old primary: %v", row)
	}

	ports.Lead(l.ServerName(next), next.Addr())
	Should(t, w.Await(t.Context(), next.Port, told))
	w.End()
	if n, _ := Late(w, old, told); n > 0 {
		t.Errorf("the old primary acknowledged %d writes after the report", n)
	}
}

// A member hears of a promotion before any server has answered it, so it cannot tell yet that the report is about its cluster. Its shard is
// then renamed, and no other member repeats the report under the new name.
func TestRenamedShardKeepsAnEarlyReport(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Follows: true, Members: 2, Lines: LoginWait, Fleet: []string{`fleet_join_wait = "5m"`}})
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	Must(t, m.Stop())
	for _, s := range l.Servers {
		Must(t, l.Net.Cut(m.Name, l.ServerName(s)))
	}
	Promoted(t, next.Node)
	ShardShows(t, l.Members[1], "floor", "2")
	began := time.Now()
	Must(t, m.Start(t.Context()))
	Await(t, "the member has heard the fleet", func() bool { return len(m.Lines(began, "received the other members' checks")) > 0 })
	Must(t, m.Rewrite(strings.ReplaceAll(File(t, m.File), "main", "renamed")))
	_, err := m.Console(t.Context(), "RELOAD")
	Must(t, err)

	w := l.Write("transaction", 2, m.Addr)
	defer w.End()
	Must(t, l.Net.Heal(m.Name, l.ServerName(old)))
	var shard map[string]string
	Await(t, "the old primary has answered", func() bool {
		rows, err := m.Console(t.Context(), "SHOW SHARDS")
		Must(t, err)
		shard = rows[0]
		return shard["floor"] != "NULL"
	})
	if shard["floor"] != "2" || shard["elected"] != "NULL" {
		t.Fatalf("beside the old primary: %v", shard)
	}
	Must(t, l.Net.Heal(m.Name, l.ServerName(next)))
	Should(t, w.Await(t.Context(), next.Port, began))
	w.End()
	if n, _ := Late(w, old, began); n > 0 {
		t.Errorf("the old primary acknowledged %d writes after the report", n)
	}
}

// listing has the first member list the standby in another way than the second does.
func listing(standby func(addr string) []any) fleet.Config {
	return fleet.Config{Follows: true, Members: 2, Lines: LoginWait, Change: func(i int, s product.Settings) {
		if main := s["shards"]["main"].(product.Section); i == 0 {
			all := main["hosts"].([]string)
			main["hosts"] = append([]any{all[0]}, standby(all[1])...)
		}
	}}
}

func TestNewPrimaryIsNotListed(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, listing(func(string) []any { return nil }))
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	w := WriteAll(t, l, 2, old)[0]
	Promoted(t, next.Node)
	ShardShows(t, m, "hint", "Add "+next.Front+" to hosts")
	told := time.Now()
	text, err := os.ReadFile(m.File)
	Must(t, err)
	Must(t, m.Rewrite(strings.Replace(string(text), old.Front, old.Front+`", "`+next.Front, 1)))
	_, err = m.Console(t.Context(), "RELOAD")
	Must(t, err)
	Should(t, w.Await(t.Context(), next.Port, told))
	w.End()
	if n, _ := Late(w, old, told); n > 0 {
		t.Errorf("the old primary acknowledged %d writes after the report", n)
	}
}

func TestReportAboutAReplica(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, listing(func(addr string) []any { return []any{product.Section{"addr": addr, "role": "replica"}} }))
	m, old, next := l.Members[0], l.Servers[0], l.Servers[1]
	w := WriteAll(t, l, 2, old)[0]
	began := Promoted(t, next.Node)
	Await(t, "the report is rejected", func() bool {
		return len(m.Lines(began.Add(-time.Second), "a peer's claim was rejected", "replica")) > 0
	})
	Should(t, w.Await(t.Context(), old.Port, time.Now()))
}

// The primary has answered alone since the start, and its standby returns as a new cluster.
func TestServedClusterIsKept(t *testing.T) {
	t.Parallel()
	g, stranger := StartGroup(t, Front{}), StartGroup(t, Front{})
	standby := StartRelay(t, "")
	g.Settings.Shard = fmt.Sprintf("hosts = [%q, %q]\nstate_file = %q", standby.Addr(), g.Node.Addr(), filepath.Join(t.TempDir(), "main.state"))
	g.Pooler = StartPooler(t, g.Settings)
	g.Elects(g.Node, "healthy")
	c := MustLogin(t, g.Transaction())
	c.Says(t, "C[BEGIN] C[INSERT 0 1] Z[T]", Query("BEGIN; INSERT INTO written VALUES ('kept', 1)"))
	Lead(standby, stranger.Node.Addr())
	g.Notes(standby.Addr(), "role=foreign", "reads=no")
	c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
	c.Terminate()
	g.Writes(g.Node)

	g.Pooler.Finish(t)
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	Same(t, "the stranger's writes", stranger.Value("SELECT count(*)::text FROM written"), "0")
}

// The monitor of a healthy primary loses its connection, and new ones are refused for a while. The connections that live go on
// taking writes.
func TestRefusedConnectsCutNothing(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"reset", "terminated"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{})
			monitors := StartRelay(t, g.Node.Addr())
			address := StartRelay(t, monitors.Addr())
			g.Settings.Shard = fmt.Sprintf("hosts = [%q]", address.Addr())
			g.Pooler = StartPooler(t, g.Settings)
			Await(t, "a primary", func() bool { return g.Shard()["state"] == "healthy" })
			address.Lead(g.Node.Addr())
			var clients []*Raw
			for i, at := range []Place{g.Transaction(), g.Transaction(), g.Session()} {
				c := MustLogin(t, at)
				c.Says(t, "C[BEGIN] C[INSERT 0 1] Z[T]", Query(fmt.Sprintf("BEGIN; INSERT INTO written VALUES ('kept', %d)", i)))
				clients = append(clients, c)
			}
			waiter := MustLogin(t, g.Transaction())

			address.Lead("")
			address.Down()
			if how == "reset" {
				monitors.Reset()
			} else {
				g.Value("SELECT count(pg_terminate_backend(pid))::text FROM pg_stat_activity WHERE state <> 'idle in transaction' AND backend_type = 'client backend' AND pid <> pg_backend_pid()")
			}
			g.Notes(address.Addr(), "note=it refused a connection")
			clients[0].Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
			waiter.Says(t, "C[INSERT 0 1] Z[I]", Query("INSERT INTO written VALUES ('meanwhile', 1)")) // on the connection that became free
			Same(t, "the primary", g.Shard()["elected"], address.Addr())

			address.Lead(g.Node.Addr())
			for _, c := range clients[1:] {
				c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
			}
			Same(t, "rows", g.Value("SELECT count(*)::text FROM written"), "4")
		})
	}
}

// A real shutdown ends every connection, and is a failover at once.
func TestShutdownIsAFailover(t *testing.T) {
	t.Parallel()
	g := NewGroup(t, Front{})
	MustLogin(t, g.Transaction()).Says(t, "C[BEGIN] C[INSERT 0 1] Z[T]", Query("BEGIN; INSERT INTO written VALUES ('open', 1)"))
	g.Writes(g.Node) // leaves an idle connection
	Must(t, g.Node.Stop(t.Context(), pgcluster.Fast))
	g.Logs("shard: state", `"state":"failover"`, "its shutdown was announced")
}

// A reload that replaces two keys at once leaves neither of them valid.
func TestBothFleetKeysAreReplaced(t *testing.T) {
	t.Parallel()
	key := func(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }
	file := filepath.Join(t.TempDir(), "fleet.key")
	write := func(first, second byte) {
		Must(t, os.WriteFile(file, fmt.Appendln(nil, base64.StdEncoding.EncodeToString(key(first))+"\n"+base64.StdEncoding.EncodeToString(key(second))), 0o600))
	}
	write('A', 'B')
	l := StartFleet(t, fleet.Config{Members: 1, Change: func(_ int, s product.Settings) { s["fleet"]["secret_key"] = "file:" + file }})
	m := l.Members[0]
	write('C', 'D')
	_, err := m.Console(t.Context(), "RELOAD")
	Must(t, err)
	joinFleet(t, l, "new", func(c *cluster.Config) { c.Keys = [][]byte{key('D'), key('C')} }).sees(2)
	late := joinFleet(t, l, "outdated", func(c *cluster.Config) { c.Keys = [][]byte{key('B'), key('C')} })
	shows(t, m, "messages with another secret_key were refused")
	if alive := late.describe().Alive; alive != 1 {
		t.Errorf("a member that sends with the key B sees %d members", alive)
	}
}
