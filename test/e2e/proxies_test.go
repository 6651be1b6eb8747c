//go:build proxies

package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/pgbouncer"
	process "fencepost/soak/rig/program"
)

// Proxies that refuse protocol 3.2 instead of negotiating stand between Fencepost and the servers: those of Debian 12.
func TestBehindOldProxies(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"pgbouncer session", "pgbouncer transaction", "pgpool"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			g := startGroup(t, front{standbys: 1})
			must(t, g.cluster.CatchUp(t.Context()))
			addr := startProxy(t, g, kind)
			for _, role := range []string{"any", "auto"} {
				g.settings.shard = fmt.Sprintf("hosts = [{addr = %q, role = %q}]\nmonitor_user = %q", addr, role, anyUser)
				g.pooler = startPooler(t, g.settings)
				g.checkup(true, "primary")
				for range 10 { // pgpool chooses a server for the reads of each session
					for _, at := range []place{g.transaction(), g.session()} {
						g.by("a write, role "+role, g.node)(served(at, true))
					}
					g.command("RECONNECT")
				}
				c := mustLogin(t, g.transaction())
				must(t, c.send(query("INSERT INTO written SELECT 'slow', 1 FROM pg_sleep(60)")))
				g.eventually(1, "state = 'active' AND query LIKE '%pg_sleep(60)%'")
				must(t, c.cancel(g.pooler.addr))
				g.eventually(0, "state = 'active' AND query LIKE '%pg_sleep(60)%'")
				if lines := g.pooler.Lines(time.Time{}, "demoted"); len(lines) > 0 {
					t.Errorf("role %s: %v", role, lines)
				}
				g.pooler.end(t)
			}
		})
	}
}

// startProxy returns the address of a proxy before a group. PgBouncer knows the group's database alone, and not postgres.
func startProxy(t *testing.T, g *group, kind string) string {
	as, err := process.ServerAccount()
	must(t, err)
	dir, err := process.Folder("", "fencepost-proxy", as)
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	name, mode, _ := strings.Cut(kind, " ")
	wanted := map[string]debian.Program{"pgbouncer": debian.PgBouncer, "pgpool": {Name: "pgpool2", Path: "usr/sbin/pgpool", Version: "-v"}}[name]
	argv, err := debian.From(t.Context(), dir, wanted, "bookworm")
	must(t, err)
	addr := freeAddr(t)
	var p *process.Process
	if name == "pgbouncer" {
		p, err = pgbouncer.Start(pgbouncer.Config{Name: name, Argv: argv, Dir: dir, Addr: addr, Server: g.node.Addr(), Database: g.db, User: anyUser,
			More: "pool_mode = " + mode, As: as})
	} else {
		_, port, _ := net.SplitHostPort(addr)
		conf := fmt.Sprintf("backend_clustering_mode = 'streaming_replication'\nlisten_addresses = '127.0.0.1'\nport = %s\npcp_listen_addresses = ''\n"+
			"socket_dir = '%s'\npcp_socket_dir = '%[2]s'\nlogdir = '%[2]s'\npid_file_name = '%[2]s/pid'\npool_passwd = ''\nnum_init_children = 16\n"+
			"load_balance_mode = on\nsr_check_user = '%s'\nsr_check_database = 'postgres'\n", port, dir, anyUser)
		for i, n := range g.nodes {
			conf += fmt.Sprintf("backend_hostname%d = '127.0.0.1'\nbackend_port%[1]d = %d\nbackend_weight%[1]d = 1\n", i, n.Port)
		}
		file := filepath.Join(dir, "pgpool.conf")
		must(t, os.WriteFile(file, []byte(conf), 0o644))
		p, err = process.Start(process.Command{Name: name, Argv: append(argv, "-n", "-f", file), Dir: dir, Log: filepath.Join(dir, "log"), As: as})
	}
	must(t, err)
	t.Cleanup(func() {
		if _ = p.Stop(syscall.SIGQUIT, patience); t.Failed() {
			t.Log(process.Tail(process.ReadLog(p.Log()), 20))
		}
	})
	must(t, p.Listening(t.Context(), patience, addr))
	return addr
}
