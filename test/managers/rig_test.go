//go:build managers

// Package managers tries Fencepost's sources against real cluster managers: make test-managers (docs/dev/testing.md).
package managers

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/procfs"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/writer"
)

const (
	pgBin   = "/usr/lib/postgresql/15/bin"
	clients = 60
	bound   = 200 * time.Millisecond // from a notice to the old primary's last acknowledgement
	polling = 150 * time.Millisecond // how much later a notice can arrive from Patroni's REST API, which cannot be watched
	resumes = 5 * time.Second        // from the moment at which the standbys follow a promoted server to its first write
)

// rig is one managed cluster with several Fenceposts side by side, each under the same load.
type rig struct {
	*testing.T
	dir, program string
	as           *syscall.Credential
	hosts        []string
	more         string                        // settings of the next arm
	within       func(argv ...string) []string // how it is run; nil: as it is
	arms         []*arm
}

// arm is one Fencepost; the one called none has no source.
type arm struct {
	*product.Fencepost
	writers writer.Group
}

func get[T any](v T, err error) T { must(err); return v }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func free() string {
	addr, _, err := pgcluster.FreeAddr()
	must(err)
	return addr
}

func port(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }

func newRig(t *testing.T) *rig {
	r := &rig{T: t, as: get(program.ServerAccount()), program: product.Prebuilt()}
	r.dir = get(program.Folder(os.TempDir(), "managers", r.as))
	r.program = r.write("fencepost", "%s", get(os.ReadFile(r.program))) // where the servers' account can run it
	t.Cleanup(func() {
		r.endServers()
		if t.Failed() {
			t.Log("the logs are in", r.dir)
		} else {
			os.RemoveAll(r.dir)
		}
	})
	return r
}

// endServers stops the servers that managers have detached. It then kills what is left, because a process whose postmaster was killed
// has nobody else to end it.
func (r *rig) endServers() {
	for _, file := range append(get(filepath.Glob(r.dir+"/*/postmaster.pid")), get(filepath.Glob(r.dir+"/*/*/postmaster.pid"))...) {
		signal(filepath.Dir(file), syscall.SIGQUIT, syscall.SIGCONT)
	}
	haveEnded := func() (bool, error) { return len(r.serverProcesses()) == 0, nil }
	if poll.Within(context.Background(), 5*time.Second, 50*time.Millisecond, haveEnded) == nil {
		return
	}
	for _, p := range r.serverProcesses() {
		title, _ := p.CmdLine()
		r.Log("killing a process that has outlived its server:", title)
		_ = syscall.Kill(p.PID, syscall.SIGKILL) // It may have ended meanwhile.
	}
}

// serverProcesses finds them by their working directory, which is a data directory of this rig.
func (r *rig) serverProcesses() procfs.Procs {
	return slices.DeleteFunc(get(procfs.AllProcs()), func(p procfs.Proc) bool {
		name, _ := p.Comm()
		dir, _ := p.Cwd()
		return name != "postgres" || !strings.HasPrefix(dir, r.dir+"/")
	})
}

// signal signals the postmaster of a data directory, if that runs.
func signal(data string, signals ...syscall.Signal) {
	text, _ := os.ReadFile(data + "/postmaster.pid")
	first, _, _ := strings.Cut(string(text), "\n")
	if line, _ := os.ReadFile("/proc/" + first + "/cmdline"); first != "" && strings.Contains(string(line), data) {
		for _, s := range signals {
			syscall.Kill(get(strconv.Atoi(first)), s)
		}
	}
}

func (r *rig) write(name, format string, args ...any) string {
	must(os.WriteFile(r.dir+"/"+name, fmt.Appendf(nil, format, args...), 0o755))
	return r.dir + "/" + name
}

func (r *rig) start(name, format string, args ...any) *program.Process {
	p := get(program.Start(program.Command{Name: name, Argv: []string{"/bin/sh", "-c", "exec " + fmt.Sprintf(format, args...)}, Dir: r.dir, Log: r.dir + "/" + name + ".log", As: r.as,
		Env: []string{"HOME=" + r.dir, "XDG_RUNTIME_DIR=" + r.dir, "PATH=" + r.dir + ":" + pgBin + ":" + os.Getenv("MANAGERS_PATH") + ":/usr/bin:/bin"}}))
	r.Cleanup(func() { p.Kill() })
	return p
}

func (r *rig) run(format string, args ...any) {
	p := r.start("command", format, args...)
	if <-p.Done(); p.Stop(syscall.SIGTERM, time.Second) != nil {
		r.Fatal(p.Alive())
	}
}

func (r *rig) until(what string, so func() bool) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 4*time.Minute) // a rewind on a busy machine takes two
	defer cancel()
	if poll.Until(ctx, 200*time.Millisecond, func() (bool, error) { return so(), nil }) != nil {
		r.Fatal("waited in vain:", what)
	}
}

func call(method, url, body string) string {
	response, err := (&http.Client{Timeout: 30 * time.Second}).Do(get(http.NewRequest(method, url, strings.NewReader(body))))
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

// sql returns the first value; "" on any failure.
func (r *rig) sql(addr, database, query string) string {
	ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
	defer cancel()
	c, err := pgconn.Connect(ctx, "postgres://postgres:secret@"+addr+"/"+database+"?sslmode=disable")
	if err != nil {
		return ""
	}
	defer c.Close(ctx)
	if all, err := c.Exec(ctx, query).ReadAll(); err == nil && len(all[0].Rows) > 0 {
		return string(all[0].Rows[0][0])
	}
	return ""
}

// whole waits until all other hosts stream from one, and returns its index.
func (r *rig) whole() (primary int) {
	r.Helper()
	r.until("a whole cluster", func() bool {
		primary = (primary + 1) % len(r.hosts)
		// An old primary that has just thawed still lists its standbys, although one of them was promoted.
		for i, host := range r.hosts {
			if i != primary && r.sql(host, "postgres", "SELECT pg_is_in_recovery()") != "t" {
				return false
			}
		}
		return r.sql(r.hosts[primary], "postgres", "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn IS NOT NULL; "+schema) == strconv.Itoa(len(r.hosts)-1)
	})
	return primary
}

func (r *rig) etcd(n int) (addrs []string, all []*program.Process) {
	var peers []string
	for i := range n {
		addrs, peers = append(addrs, free()), append(peers, fmt.Sprintf("e%d=http://%s", i, free()))
	}
	for i := range n {
		all = append(all, r.start(fmt.Sprint("etcd", i), "etcd --name e%d --listen-client-urls http://%s --advertise-client-urls http://%[2]s --listen-peer-urls %s --initial-advertise-peer-urls %[3]s --initial-cluster %s",
			i, addrs[i], peers[i][3:], strings.Join(peers, ",")))
	}
	r.until("etcd", func() bool { return strings.Contains(call("GET", "http://"+addrs[0]+"/health", ""), "true") })
	return addrs, all
}

func (r *rig) consul() string {
	addr := free()
	r.start("consul", "consul agent -dev -log-level warn -bind 127.0.0.1 -http-port %s -server-port %s -serf-lan-port %s -serf-wan-port -1 -dns-port -1 -grpc-port -1 -hcl disable_update_check=true", port(addr), port(free()), port(free()))
	r.until("Consul", func() bool { return strings.Contains(call("GET", "http://"+addr+"/v1/status/leader", ""), ":") })
	return addr
}

// arm starts a Fencepost with its clients. One with a source has no hosts in its settings.
func (r *rig) arm(name string, sources ...product.Section) *arm {
	a := &arm{Fencepost: get(product.Start(r.Context(), r.configure(name, sources)))}
	for i := range clients {
		a.writers.Start(writer.Client{
			Name:                 strconv.Itoa(i),
			Connect:              writer.To("postgres://" + appLogin + "@" + a.Addr + "/postgres?sslmode=disable"),
			Transaction:          slowInsert,
			Pause:                func(time.Duration) time.Duration { return rand.N(time.Second) },
			ReconnectsAfterError: true,
		})
	}
	r.Cleanup(func() {
		a.writers.End()
		if a.End() != nil {
			r.Error(a.End())
		}
	})
	r.arms = append(r.arms, a)
	return a
}

// slowInsert writes in every transaction, so each wrong bind is an error 25006.
func slowInsert(ctx context.Context, conn *pgx.Conn, _ string, _ int) (port int, err error) {
	results, err := conn.PgConn().Exec(ctx, "BEGIN; INSERT INTO t VALUES (1) RETURNING inet_server_port()").ReadAll()
	if err != nil {
		return 0, err
	}
	poll.For(ctx, 20*time.Millisecond) // some transaction is open at every moment
	if _, err := conn.PgConn().Exec(ctx, "COMMIT").ReadAll(); err != nil {
		return 0, err
	}
	return strconv.Atoi(string(results[1].Rows[0][0]))
}

// serves waits until each arm has committed for a while on one server other than not, and returns its port.
func (r *rig) serves(not string) (at string) {
	r.Helper()
	since := time.Now()
	for _, a := range r.arms {
		r.until("writes through "+a.Name, func() bool {
			acks := a.writers.Acks()
			n := len(acks)
			if n < 3*clients {
				return false
			}
			earlier, newest := acks[n-3*clients], acks[n-1]
			at = strconv.Itoa(newest.Port)
			return at != not && earlier.Port == newest.Port && earlier.At.After(since)
		})
	}
	return at
}

// resumesOnceFollowed waits until all standbys stream from another server than the old primary, which may still be writable.
// From then on no arm may hold its writes.
func (r *rig) resumesOnceFollowed(old string) {
	r.Helper()
	const followers = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND NOT pg_is_in_recovery()"
	heir := -1
	r.until("standbys that follow a promoted server", func() bool {
		heir = slices.IndexFunc(r.hosts, func(host string) bool {
			return host != old && r.sql(host, "postgres", followers) == strconv.Itoa(len(r.hosts)-2)
		})
		return heir >= 0
	})
	deadline := time.Now().Add(resumes)
	heirPort := get(strconv.Atoi(r.sql(r.hosts[heir], "postgres", "SHOW port")))
	poll.At(deadline, nil)
	for _, a := range r.arms {
		if acks := a.writers.Acks(); acks[len(acks)-1].Port != heirPort {
			r.Errorf("%s does not write to %s, which the standbys have followed for %v: %v", a.Name, r.hosts[heir], resumes, get(a.Shard(r.Context())))
		}
	}
}

// event is something that happens to the cluster.
type event struct {
	name  string
	stays bool   // the primary need not change
	clean string // the arms that must see no error
	do    func()
	heal  func()
	// longestGap is the longest time for which an arm may have no write; 0: any.
	longestGap time.Duration
	// noticed is when the manager deposed the primary, by a witness other than Fencepost; nil or zero: not known.
	noticed func(after time.Time) time.Time
}

func (r *rig) play(e event) {
	old := r.serves("")
	began, noticed := time.Now(), time.Time{}
	if e.do(); e.stays {
		r.serves("")
	} else if r.serves(old); e.noticed != nil {
		noticed = e.noticed(began)
	}
	for _, a := range r.arms {
		acks, codes := a.writers.Acks(), a.writers.CodesSince(began)
		var gap, lastOld, resumed time.Duration
		late, elsewhere := 0, 0
		limit := bound
		if a.Name == "rest" {
			limit += polling
		}
		for i, k := range acks[1:] {
			if k.At.Before(began) {
				continue
			}
			gap = max(gap, k.At.Sub(acks[i].At))
			if strconv.Itoa(k.Port) != old {
				elsewhere++
				resumed = cmp.Or(resumed, k.At.Sub(began))
			} else if !noticed.IsZero() {
				if lastOld = k.At.Sub(noticed); lastOld > limit {
					late++
				}
			}
		}
		r.Logf("%-18s %-6s longest gap %5d ms; new primary at %5d ms (%4d writes); old one's last write %+6d ms from the notice, %3d late; errors %v",
			e.name, a.Name, gap.Milliseconds(), resumed.Milliseconds(), elsewhere, lastOld.Milliseconds(), late, codes)
		if clean := strings.Contains(e.clean, a.Name); codes["25006"] > 0 || a.Name != "none" && late > 0 || clean && (len(codes) > 0 || e.stays && elsewhere > 0) {
			r.Errorf("%s: %s failed", e.name, a.Name)
		}
		if e.longestGap > 0 && gap > e.longestGap {
			r.Errorf("%s: %s had no write for %v", e.name, a.Name, gap)
		}
	}
	if e.heal != nil {
		e.heal()
	}
}

func url(format string, args ...any) product.Section {
	return product.Section{"url": fmt.Sprintf(format, args...)}
}
