package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/internal/config"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	processes "fencepost/soak/rig/program"
	"fencepost/soak/rig/relay"
	"fencepost/supervisor"
)

// Pooler is a running Fencepost process.
type Pooler struct {
	*product.Fencepost
	Addr string
}

// Settings are a settings file without what differs in each run. Lines go into [fencepost], Sections behind everything.
type Settings struct {
	Host     string // of the only shard, with the role any
	Shard    string // instead of host: the lines of [shards.main]
	DBName   string // of the databases session, transaction and statement, which have the pool mode of their name
	Lines    []string
	Sections string
	Files    int // limit of open files; 0 for ours
	Env      []string
	Zone     *Zone  // the names that it can resolve; nil: the machine's
	Program  string // the path of another build; "": the one under test
}

// Data is the whole settings file.
func (s Settings) Data(t testing.TB) product.Settings {
	t.Helper()
	all := product.Settings{
		"fencepost": {"auth_type": "trust", "admin_users": []string{"ops"}, "log_connections": false, "log_disconnections": false},
		"shards":    {},
		"databases": {"missing": product.Section{"shard": "main", "dbname": "this database does not exist"}},
		"users": {AppUser: product.Section{"password": AppPassword}, AnyUser: product.Section{"password": "any"},
			"ops": product.Section{"password": "ops"}},
	}
	if s.Shard == "" {
		all["shards"]["main"] = product.Section{"hosts": product.AnyRole(s.Host)}
	}
	for _, mode := range []string{"session", "transaction", "statement"} {
		all["databases"][mode] = product.Section{"shard": "main", "dbname": s.DBName, "pool_mode": mode}
	}
	for _, text := range []string{"[fencepost]\n" + strings.Join(s.Lines, "\n"), "[shards.main]\n" + s.Shard, s.Sections} {
		Must(t, all.Add(text))
	}
	return all
}

// StartPooler starts Fencepost, and ends it and looks at its log when the test ends. An error line in the log fails the
// test, unless the test has said with Tolerate that it brings it about.
func StartPooler(t testing.TB, s Settings) *Pooler {
	t.Helper()
	path, err := Program()
	Must(t, err)
	dir, err := os.MkdirTemp(WorkDir, "pooler-")
	Must(t, err)
	c := product.Config{Program: cmp.Or(s.Program, path), Dir: dir, Settings: s.Data(t), Session: true}
	if s.Files > 0 {
		c.Run = func(argv ...string) []string {
			return append([]string{"prlimit", fmt.Sprintf("--nofile=%d", s.Files)}, argv...)
		}
	}
	if s.Zone != nil {
		c.Run = s.Zone.run
	}
	if s.Env != nil {
		c.Env = append(processes.Environ("PG"), s.Env...)
	}
	f, err := product.Start(t.Context(), c)
	Must(t, err)
	p := &Pooler{f, f.Addr}
	t.Cleanup(func() { p.Finish(t) })
	return p
}

// FreeAddr is an address that nobody listens at. No other test gets its port until this one ends.
func FreeAddr(t testing.TB) string {
	t.Helper()
	port, held, err := pgcluster.ReservePort()
	Must(t, err)
	t.Cleanup(func() { held.Close() })
	return fmt.Sprint("127.0.0.1:", port)
}

// Finish stops the process as an operator would, and looks at how it ended and at its log.
func (p *Pooler) Finish(t testing.TB) {
	t.Helper()
	Should(t, p.End())
	if t.Failed() {
		t.Log(p.LogEnd())
	}
}

// ResidentKiB is the process's resident memory.
func (p *Pooler) ResidentKiB(t testing.TB) int {
	t.Helper()
	return int(p.Status(t).VmRSS >> 10)
}

// Open is how many files the process has open.
func (p *Pooler) Open(t testing.TB) int {
	t.Helper()
	proc, err := procfs.NewProc(p.Process().PID())
	Must(t, err)
	n, err := proc.FileDescriptorsLen()
	Must(t, err)
	return n
}

// Status is what the kernel reports about the process.
func (p *Pooler) Status(t testing.TB) procfs.ProcStatus {
	t.Helper()
	proc, err := procfs.NewProc(p.Process().PID())
	Must(t, err)
	s, err := proc.NewStatus()
	Must(t, err)
	return s
}

// Busy is the processor time the process has used.
func (p *Pooler) Busy(t testing.TB) time.Duration {
	t.Helper()
	proc, err := procfs.NewProc(p.Process().PID())
	Must(t, err)
	s, err := proc.Stat()
	Must(t, err)
	return time.Duration(s.CPUTime() * float64(time.Second))
}

// Edit changes the settings file.
func (p *Pooler) Edit(t testing.TB, change func(string) string) {
	t.Helper()
	b, err := os.ReadFile(p.File)
	Must(t, err)
	Must(t, p.Rewrite(change(string(b))))
}

// ReplaceLine replaces the line of a key.
func ReplaceLine(text, key, line string) string {
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, key+" =") {
			lines[i] = line
		}
	}
	return strings.Join(lines, "\n")
}

// StartRelay starts a relay that ends with the test.
func StartRelay(t testing.TB, server string) *relay.Relay {
	t.Helper()
	r, err := relay.Listen(server)
	Must(t, err)
	t.Cleanup(r.Close)
	return r
}

// StartOnUnix starts Fencepost with a unix socket beside its TCP port, and returns the socket's address as libpq would
// have it: folder and port.
func StartOnUnix(t testing.TB, s Settings) (*Pooler, string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "fp-") // a socket's path must be short
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	s.Lines = append(s.Lines, fmt.Sprintf("unix_socket_dir = %q", dir))
	p := StartPooler(t, s)
	_, port, err := net.SplitHostPort(p.Addr)
	Must(t, err)
	return p, net.JoinHostPort(dir, port)
}

// StartInside starts Fencepost in this process, so that it can be looked into.
func StartInside(t testing.TB, s Settings) (*supervisor.Fencepost, string) {
	t.Helper()
	log, err := os.CreateTemp(WorkDir, "inside-")
	Must(t, err)
	laid, err := product.Lay(product.Config{Dir: WorkDir, Settings: s.Data(t)})
	Must(t, err)
	cfg, err := config.Load(laid.File)
	Must(t, err)
	f, err := supervisor.Start(cfg, "test", zerolog.New(log))
	Must(t, err)
	t.Cleanup(func() {
		f.Shutdown(admin.ShutdownImmediate)
		Should(t, f.Wait())
		text, err := os.ReadFile(log.Name())
		Should(t, errors.Join(err, log.Close(), product.Errors("Fencepost", string(text))))
	})
	return f, laid.Addr
}
