//go:build proxies

package failover

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/pgbouncer"
	process "fencepost/soak/rig/program"
	. "fencepost/test/e2e"
)

// Proxies that refuse protocol 3.2 instead of negotiating stand between Fencepost and the servers: those of Debian 12.
func TestBehindOldProxies(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"pgbouncer session", "pgbouncer transaction", "pgpool"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{Standbys: 1})
			Must(t, g.Cluster.CatchUp(t.Context()))
			addr := startProxy(t, g, kind)
			for _, role := range []string{"any", "auto"} {
				g.Settings.Shard = fmt.Sprintf("hosts = [{addr = %q, role = %q}]\nmonitor_user = %q", addr, role, AnyUser)
				g.Pooler = StartPooler(t, g.Settings)
				g.Checkup(true, "primary")
				for range 10 { // pgpool chooses a server for the reads of each session
					for _, at := range []Place{g.Transaction(), g.Session()} {
						g.By("a write, role "+role, g.Node)(Served(at, true))
					}
					g.Command("RECONNECT")
				}
				c := MustLogin(t, g.Transaction())
				Must(t, c.Send(Query("INSERT INTO written SELECT 'slow', 1 FROM pg_sleep(60)")))
				g.Eventually(1, "state = 'active' AND query LIKE '%pg_sleep(60)%'")
				Must(t, c.Cancel(g.Pooler.Addr))
				g.Eventually(0, "state = 'active' AND query LIKE '%pg_sleep(60)%'")
				if lines := g.Pooler.Lines(time.Time{}, "demoted"); len(lines) > 0 {
					t.Errorf("role %s: %v", role, lines)
				}
				g.Pooler.Finish(t)
			}
		})
	}
}

// A new server connection gets DISCARD PLANS before its second client.
func TestClientsTakeTurnsBehindPgpool(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Lines: []string{"default_pool_size = 1"}})
	g.Settings.Shard = fmt.Sprintf("hosts = [{addr = %q, role = 'any'}]", startProxy(t, g, "pgpool"))
	g.Pooler = StartPooler(t, g.Settings)
	for _, request := range [][]pgproto3.FrontendMessage{{Query("SELECT 1")}, Once("s")} {
		direct := MustLogin(t, g.Direct())
		clients := []*Raw{direct, MustLogin(t, g.Transaction()), MustLogin(t, g.Transaction())}
		for _, c := range clients {
			c.Says(t, "1 Z[I]", Parse("s", "SELECT 1"), Sync)
		}
		want, err := direct.Exchange(1, request...)
		Must(t, err)
		for _, sql := range []string{"SELECT 1", "SET work_mem = '5MB'", "SET search_path = other", "DO 'BEGIN EXECUTE reverse(''1 TCELES''); END'"} {
			g.Command("RECONNECT")
			for _, c := range slices.Repeat(clients[1:], 2) {
				c.Says(t, want, request...)
				c.Does(t, sql)
			}
		}
	}
}

// startProxy returns the address of a proxy before a group. PgBouncer knows the group's database alone, and not postgres.
func startProxy(t *testing.T, g *Group, kind string) string {
	as, err := process.ServerAccount()
	Must(t, err)
	dir, err := process.Folder("", "fencepost-proxy", as)
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	name, mode, _ := strings.Cut(kind, " ")
	wanted := map[string]debian.Program{"pgbouncer": debian.PgBouncer, "pgpool": {Name: "pgpool2", Path: "usr/sbin/pgpool", Version: "-v"}}[name]
	argv, err := debian.From(t.Context(), dir, wanted, "bookworm")
	Must(t, err)
	addr := FreeAddr(t)
	var p *process.Process
	if name == "pgbouncer" {
		p, err = pgbouncer.Start(pgbouncer.Config{Name: name, Argv: argv, Dir: dir, Addr: addr, Server: g.Node.Addr(), Database: g.DB, User: AnyUser,
			More: "pool_mode = " + mode, As: as})
	} else {
		_, port, _ := net.SplitHostPort(addr)
		conf := fmt.Sprintf("backend_clustering_mode = 'streaming_replication'\nlisten_addresses = '127.0.0.1'\nport = %s\npcp_listen_addresses = ''\n"+
			"socket_dir = '%s'\npcp_socket_dir = '%[2]s'\nlogdir = '%[2]s'\npid_file_name = '%[2]s/pid'\npool_passwd = ''\nnum_init_children = 16\n"+
			"load_balance_mode = on\nsr_check_user = '%s'\nsr_check_database = 'postgres'\n", port, dir, AnyUser)
		for i, n := range g.Nodes {
			conf += fmt.Sprintf("backend_hostname%d = '127.0.0.1'\nbackend_port%[1]d = %d\nbackend_weight%[1]d = 1\n", i, n.Port)
		}
		file := filepath.Join(dir, "pgpool.conf")
		Must(t, os.WriteFile(file, []byte(conf), 0o644))
		p, err = process.Start(process.Command{Name: name, Argv: append(argv, "-n", "-f", file), Dir: dir, Log: filepath.Join(dir, "log"), As: as})
	}
	Must(t, err)
	t.Cleanup(func() {
		if _ = p.Stop(syscall.SIGQUIT, Patience); t.Failed() {
			t.Log(process.Tail(process.ReadLog(p.Log()), 20))
		}
	})
	Must(t, p.Listening(t.Context(), Patience, addr))
	return addr
}

// PgBouncer refuses a startup parameter, ignores it, or turns it into a SET. In no case does a reset restore the client's value.
func TestLoginSettingsBehindPgBouncer(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]string{
		"session":     "pgbouncer session",
		"transaction": "pgbouncer transaction",
		"ignoring":    "pgbouncer session\nignore_startup_parameters = search_path, role",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := StartGroup(t, Front{})
			g.SQL("CREATE ROLE tenant ROLE "+AnyUser, "CREATE FUNCTION public.resets() RETURNS void LANGUAGE plpgsql AS 'BEGIN RESET ROLE; RESET ALL; END'")
			g.Settings.Shard = fmt.Sprintf("hosts = [{addr = %q, role = 'any'}]", startProxy(t, g, kind))
			g.Pooler = StartPooler(t, g.Settings)
			g.KnowsCatalog(MustLogin(t, g.Transaction()))
			for _, at := range []Place{g.Transaction(), g.Session()} {
				for setting, value := range map[string]string{"search_path": "own", "role": "tenant", "TimeZone": "Asia/Tokyo"} {
					c := MustLogin(t, at, setting, value)
					c.Asks(t, "SHOW "+setting, value)
					refusal, err := Refused(c, "SELECT public.resets()")
					Should(t, err, at.Name, setting)
					Mentions(t, at.Name+", "+setting, string(refusal), "55000", "proxy")
					for _, sql := range []string{"SELECT 1", "RESET ALL", "DISCARD ALL"} {
						c.Does(t, sql)
						c.Asks(t, "SHOW "+setting, value)
					}
					c.Terminate()
				}
			}
		})
	}
}
