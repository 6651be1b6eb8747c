package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	processes "fencepost/soak/rig/program"
)

// pooler is a running Fencepost process.
type pooler struct {
	*product.Fencepost
	addr string
}

// settings are a settings file without what differs in each run. Lines go into [fencepost], Sections behind everything.
type settings struct {
	host     string // of the only shard, with the role any
	shard    string // instead of host: the lines of [shards.main]
	dbname   string // of the databases session, transaction and statement, which have the pool mode of their name
	lines    []string
	sections string
	files    int // limit of open files; 0 for ours
	env      []string
	zone     *zone // the names that it can resolve; nil: the machine's
}

func (s settings) data(t testing.TB) product.Settings {
	t.Helper()
	all := product.Settings{
		"fencepost": {"auth_type": "trust", "admin_users": []string{"ops"}, "log_connections": false, "log_disconnections": false},
		"shards":    {},
		"databases": {"missing": product.Section{"shard": "main", "dbname": "this database does not exist"}},
		"users": {appUser: product.Section{"password": appPassword}, anyUser: product.Section{"password": "any"},
			"ops": product.Section{"password": "ops"}},
	}
	if s.shard == "" {
		all["shards"]["main"] = product.Section{"hosts": product.AnyRole(s.host)}
	}
	for _, mode := range []string{"session", "transaction", "statement"} {
		all["databases"][mode] = product.Section{"shard": "main", "dbname": s.dbname, "pool_mode": mode}
	}
	for _, text := range []string{"[fencepost]\n" + strings.Join(s.lines, "\n"), "[shards.main]\n" + s.shard, s.sections} {
		must(t, all.Add(text))
	}
	return all
}

// startPooler starts Fencepost, and ends it and looks at its log when the test ends. An error line in the log fails the
// test, unless the test has said with Tolerate that it brings it about.
func startPooler(t testing.TB, s settings) *pooler {
	t.Helper()
	path, err := program()
	must(t, err)
	dir, err := os.MkdirTemp(workDir, "pooler-")
	must(t, err)
	c := product.Config{Program: path, Dir: dir, Settings: s.data(t), Session: true}
	if s.files > 0 {
		c.Run = func(argv ...string) []string {
			return append([]string{"prlimit", fmt.Sprintf("--nofile=%d", s.files)}, argv...)
		}
	}
	if s.zone != nil {
		c.Run = s.zone.run
	}
	if s.env != nil {
		c.Env = append(processes.Environ("PG"), s.env...)
	}
	f, err := product.Start(t.Context(), c)
	must(t, err)
	p := &pooler{f, f.Addr}
	t.Cleanup(func() { p.end(t) })
	return p
}

// freeAddr is an address that nobody listens at. No other test gets its port until this one ends.
func freeAddr(t testing.TB) string {
	t.Helper()
	port, held, err := pgcluster.ReservePort()
	must(t, err)
	t.Cleanup(func() { held.Close() })
	return fmt.Sprint("127.0.0.1:", port)
}

// end stops the process as an operator would, and looks at how it ended and at its log.
func (p *pooler) end(t testing.TB) {
	t.Helper()
	should(t, p.End())
	if t.Failed() {
		t.Log(p.LogEnd())
	}
}

// residentKiB is the process's resident memory.
func (p *pooler) residentKiB(t testing.TB) int {
	t.Helper()
	return int(p.status(t).VmRSS >> 10)
}

// open is how many files the process has open.
func (p *pooler) open(t testing.TB) int {
	t.Helper()
	proc, err := procfs.NewProc(p.Process().PID())
	must(t, err)
	n, err := proc.FileDescriptorsLen()
	must(t, err)
	return n
}

func (p *pooler) status(t testing.TB) procfs.ProcStatus {
	t.Helper()
	proc, err := procfs.NewProc(p.Process().PID())
	must(t, err)
	s, err := proc.NewStatus()
	must(t, err)
	return s
}

// busy is the processor time the process has used.
func (p *pooler) busy(t testing.TB) time.Duration {
	t.Helper()
	proc, err := procfs.NewProc(p.Process().PID())
	must(t, err)
	s, err := proc.Stat()
	must(t, err)
	return time.Duration(s.CPUTime() * float64(time.Second))
}

// rewrite changes the settings file.
func (p *pooler) rewrite(t testing.TB, change func(string) string) {
	t.Helper()
	b, err := os.ReadFile(p.File)
	must(t, err)
	must(t, p.Rewrite(change(string(b))))
}

// replaceLine replaces the line of a key.
func replaceLine(text, key, line string) string {
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, key+" =") {
			lines[i] = line
		}
	}
	return strings.Join(lines, "\n")
}
