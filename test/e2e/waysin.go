package e2e

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	processes "fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
	"fencepost/soak/writer"
)

// WayIn is one of the ways in which users start Fencepost. Each leaves every setting at its default.
type WayIn string

// The ways in.
const (
	BySmallestTOML WayIn = "toml"
	ByInit         WayIn = "init"
	ByURL          WayIn = "url"
	ByINI          WayIn = "ini"
)

// WaysIn lists them all.
var WaysIn = []WayIn{BySmallestTOML, ByInit, ByURL, ByINI}

const smallestINI = `[databases]
e2e = host=%s port=%s target_session_attrs=read-write
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_file = %s
pool_mode = transaction
log_format = json
`

// Start starts Fencepost in front of a group's servers, which are given as host:port. AppUser can then log in to the database e2e. The
// process has a home directory of its own.
func (way WayIn) Start(t *testing.T, hosts ...string) *Pooler {
	t.Helper()
	return way.StartIn(t, nil, hosts...)
}

// StartIn is like Start, but the process resolves the names of a zone, unless that is nil.
func (way WayIn) StartIn(t *testing.T, zone *Zone, hosts ...string) *Pooler {
	t.Helper()
	dir, port := t.TempDir(), TwoFreePorts(t)
	own := product.Section{"listen_port": port, "admin_http": fmt.Sprint("127.0.0.1:", port+1)}
	c := product.Config{Name: string(way), Program: try.Get(Program()), Dir: dir, MayFallBack: true,
		Env: append(processes.Environ("PG"), "HOME="+dir, "XDG_STATE_HOME="+dir), Settings: product.Settings{"fencepost": own}}
	switch way {
	case BySmallestTOML:
		c.Settings["shards"] = product.Section{"main": product.Section{"hosts": hosts}}
		c.Settings["databases"] = product.Section{"*": product.Section{"shard": "main"}}
		c.Settings["users"] = product.Section{AppUser: product.Section{"password": AppPassword}}
	case ByInit:
		written, err := product.Init(t.Context(), c.Program, filepath.Join(dir, "first.toml"),
			"--hosts", strings.Join(hosts, ","), "--user", AppUser, "--password", AppPassword)
		Must(t, err)
		Must(t, written.Add(c.Settings.Text()))
		c.Settings = written
	case ByURL:
		address := fmt.Sprintf("postgres://%s@%s/e2e", url.UserPassword(AppUser, AppPassword), strings.Join(hosts, ","))
		c.Run = func(...string) []string { return []string{c.Program, "serve", "--port", strconv.Itoa(port), address} }
	case ByINI:
		own["admin_http"] = ""
		c.Args = []string{"pgbouncer"}
		c.File = writeSmallestINI(t, dir, port, hosts)
	}
	if zone != nil {
		c.Run = zone.around(c.Run)
	}
	f, err := product.Start(t.Context(), c)
	Must(t, err)
	p := &Pooler{f, f.Addr}
	t.Cleanup(func() { p.Finish(t) })
	return p
}

func writeSmallestINI(t *testing.T, dir string, port int, hosts []string) string {
	var names, ports []string
	for _, addr := range hosts {
		name, port, err := net.SplitHostPort(addr)
		Must(t, err)
		names = append(names, name)
		ports = append(ports, port)
	}
	path, users := filepath.Join(dir, "pgbouncer.ini"), filepath.Join(dir, "users")
	Must(t, os.WriteFile(path, fmt.Appendf(nil, smallestINI, strings.Join(names, ","), strings.Join(ports, ","), port, users), 0o600))
	Must(t, os.WriteFile(users, fmt.Appendf(nil, "%q %q\n", AppUser, AppPassword), 0o600))
	return path
}

// TwoFreePorts returns a free port that has another free one after it, as a URL needs for its status page.
func TwoFreePorts(t *testing.T) (first int) {
	for {
		next := Place{Addr: FreeAddr(t)}.Port()
		if next == first+1 {
			return first
		}
		first = next
	}
}

// StartWriter starts a client that logs in as AppUser, and writes rows to the database e2e until the test ends. The rows bear the name of
// the process.
func (p *Pooler) StartWriter(t *testing.T) *writer.Group {
	address := fmt.Sprintf("postgres://%s@%s/e2e?sslmode=disable", url.UserPassword(AppUser, AppPassword), p.Addr)
	w := &writer.Group{}
	t.Cleanup(w.End)
	w.Start(writer.Client{Name: p.Name, Connect: writer.To(address), Transaction: writer.Insert,
		Pause: writer.Every(20 * time.Millisecond), Limit: Patience})
	return w
}

// LostRows ends the writers, and counts the rows that were acknowledged to them but are not on the server.
func LostRows(t *testing.T, w *writer.Group, server *pgcluster.Node) (lost int) {
	t.Helper()
	w.End()
	var names []string
	var numbers []int
	for _, a := range w.Acks() {
		names = append(names, a.Who)
		numbers = append(numbers, a.N)
	}
	conn, err := server.Connect(t.Context(), "e2e")
	Must(t, err)
	defer pgcluster.HangUp(conn)
	const missing = "SELECT count(*) FROM (SELECT * FROM unnest($1::text[], $2::int[]) EXCEPT SELECT who, n FROM written) AS missing"
	Must(t, conn.QueryRow(t.Context(), missing, names, numbers).Scan(&lost))
	return lost
}
