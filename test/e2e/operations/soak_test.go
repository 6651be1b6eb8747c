package operations

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	process "fencepost/soak/rig/program"
	"fencepost/soak/trial/report"
	. "fencepost/test/e2e"
)

// ownSoak is `fencepost soak` at work.
type ownSoak struct {
	*process.Process
	t         *testing.T
	dir       string
	db, table string
}

const soakPassword = "never-shown"

// startSoak returns when the clients have begun. FENCEPOST_E2E_REPORTS names a folder in which the reports stay.
func startSoak(t *testing.T, db string, args ...string) *ownSoak {
	t.Helper()
	path, err := Program()
	Must(t, err)
	s := &ownSoak{t: t, dir: t.TempDir(), db: db}
	if keep := os.Getenv("FENCEPOST_E2E_REPORTS"); keep != "" {
		s.dir, err = os.MkdirTemp(keep, filepath.Base(t.Name()))
		Must(t, err)
	}
	s.Process, err = process.Start(process.Command{Name: "soak", Dir: s.dir, Log: s.dir + "/log",
		Argv: append([]string{path, "soak", "--clients=6", "--json=soak.json", "--html=soak.html"}, args...)})
	Must(t, err)
	t.Cleanup(func() { s.Kill() })
	s.table = s.said(`schema (fencepost_soak_\w+)\. Stage`) + ".ledger"
	return s
}

// said waits for an output, and returns the pattern's last group.
func (s *ownSoak) said(pattern string) string {
	s.t.Helper()
	var found []string
	Await(s.t, "the soak says "+pattern, func() bool {
		ended := !s.Running()
		if found = regexp.MustCompile(pattern).FindStringSubmatch(process.ReadLog(s.Log())); found == nil && ended {
			s.t.Fatal(process.ReadLog(s.Log()))
		}
		return found != nil
	})
	return found[len(found)-1]
}

func (s *ownSoak) count(n *pgcluster.Node, from string) (rows int) {
	conn, err := n.Connect(s.t.Context(), s.db)
	Must(s.t, err)
	defer pgcluster.HangUp(conn)
	Must(s.t, conn.QueryRow(s.t.Context(), "SELECT count(*) FROM "+from).Scan(&rows))
	return rows
}

// writesTo waits for more rows on a server.
func (s *ownSoak) writesTo(n *pgcluster.Node) {
	s.t.Helper()
	before := s.count(n, s.table)
	Await(s.t, "the soak writes to "+n.Name, func() bool { return s.count(n, s.table) > before+100 })
}

// interrupt presses Ctrl-C, and wants the status and the last line.
func (s *ownSoak) interrupt(status int, last string) (r report.Report) {
	s.t.Helper()
	err := s.Stop(syscall.SIGINT, time.Minute)
	got, log := 0, process.ReadLog(s.Log())
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		Must(s.t, err)
	}
	if got != status || !strings.Contains(process.Tail(log, 1), last) {
		s.t.Errorf("status %d, want %d and the last line %q:\n%s", got, status, last, log)
	}
	text, err := os.ReadFile(s.dir + "/soak.json")
	page, err2 := os.ReadFile(s.dir + "/soak.html")
	Must(s.t, errors.Join(err, err2, json.Unmarshal(text, &r)))
	if strings.Contains(log+string(text)+string(page), soakPassword) {
		s.t.Error("a password is shown")
	}
	return r
}

func (s *ownSoak) isRemovedFrom(n *pgcluster.Node) {
	s.t.Helper()
	if s.count(n, "pg_namespace WHERE nspname LIKE 'fencepost%'") > 0 {
		s.t.Error("the schema is left behind")
	}
}

func soakURLs(l *fleet.Lab, databases ...string) (urls []string) {
	for i, m := range l.Members {
		urls = append(urls, fmt.Sprintf("postgres://%s:%s@%s/%s", fleet.User, soakPassword, m.Addr, databases[i%len(databases)]))
	}
	return urls
}

// A fleet of three keeps its promises through a switchover, a member's death and a crash with a synchronous standby. An asynchronous
// failover that loses a tail breaks one.
func TestSoakOfAFleet(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	l := StartFleet(t, fleet.Config{Standbys: 2})
	a, b, c := l.Servers[0], l.Servers[1], l.Servers[2]
	Must(t, a.Exec(ctx, "GRANT CREATE ON DATABASE "+fleet.Database+" TO "+fleet.User))
	s := startSoak(t, fleet.Database, soakURLs(l, "transaction", "transaction", "session")...)
	s.writesTo(a.Node)
	_, err := l.Switchover(ctx, 1)
	Must(t, err)
	s.writesTo(b.Node)
	Must(t, l.Members[1].Kill())
	s.writesTo(b.Node)
	Must(t, l.Members[1].Start(ctx))
	Must(t, b.Configure(map[string]string{"synchronous_standby_names": "*"}))
	Await(t, "a is synchronous", func() bool { return s.count(b.Node, "pg_stat_replication WHERE sync_state = 'sync'") == 1 })
	s.writesTo(b.Node)
	Must(t, errors.Join(b.Kill(), a.Promote(ctx)))
	s.writesTo(a.Node)
	r := s.interrupt(0, "The promises held.")
	if !slices.ContainsFunc(r.Pauses, func(p report.Pause) bool {
		return strings.HasPrefix(p.Member, l.Members[1].Addr) && p.Errors["refused"] > 0
	}) {
		t.Errorf("the dead member's pause is missing: %+v", r.Pauses)
	}
	s.isRemovedFrom(a.Node)

	s = startSoak(t, fleet.Database, soakURLs(l, "transaction")...)
	s.writesTo(a.Node)
	Await(t, "c has this run's ledger", func() bool { return s.count(c.Node, "pg_class WHERE oid = to_regclass('"+s.table+"')") == 1 })
	Must(t, c.Stop(ctx, pgcluster.Fast))
	s.writesTo(a.Node)
	Must(t, errors.Join(a.Kill(), c.Start(ctx), c.Promote(ctx)))
	s.writesTo(c.Node)
	r = s.interrupt(1, "BROKEN: the promise that acknowledged writes are there exactly once")
	for _, f := range r.Findings.List {
		if f.Promise != report.Once || s.said(regexp.QuoteMeta(f.Text)+`|more in the JSON`) == "" || !strings.Contains(f.Text, "acknowledged by "+a.Addr()+", missing on "+c.Addr()) {
			t.Errorf("%+v", f)
		}
	}
	s.isRemovedFrom(c.Node)

	// Without a server the first Ctrl-C waits for one, and the second gives up.
	s = startSoak(t, fleet.Database, soakURLs(l, "transaction")...)
	s.writesTo(c.Node)
	Must(t, errors.Join(c.Kill(), s.Signal(syscall.SIGINT)))
	s.said("Reading the ledger back")
	<-time.After(200 * time.Millisecond) // signals that come closer count as one
	if r = s.interrupt(2, "NO VERDICT: interrupted"); !strings.Contains(r.LeftBehind, "DROP TABLE IF EXISTS "+s.table) {
		t.Errorf("no word of the schema: %q", r.LeftBehind)
	}
}

// PgBouncer passes in every mode, without prepared statements.
func TestSoakOfPgBouncer(t *testing.T) {
	t.Parallel()
	as, err := process.ServerAccount()
	Must(t, err)
	dir, err := process.Folder("", "fencepost-soak", as)
	Must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	argv, _, err := debian.Find(t.Context(), dir, debian.PgBouncer)
	if err != nil {
		t.Fatalf("get a PgBouncer from 1.21 on: %v", err)
	}
	n, db := NewDatabase(t, "17")
	Must(t, n.Exec(t.Context(), "GRANT CREATE ON DATABASE "+db+" TO "+AnyUser))
	addr, more := FreeAddr(t), "pool_mode = transaction\nmax_prepared_statements = 0\ndefault_pool_size = 2\n[databases]\n"
	urls := []string{fmt.Sprintf("postgres://%s@%s/%s", AnyUser, addr, db)}
	for _, mode := range []string{"statement", "session"} {
		more += fmt.Sprintf("%s = host=%s port=%d dbname=%s pool_mode=%[1]s\n", mode, n.Host, n.Port, db)
		urls = append(urls, fmt.Sprintf("postgres://%s@%s/%s", AnyUser, addr, mode))
	}
	p, err := pgbouncer.Start(pgbouncer.Config{Name: "pgbouncer", Argv: argv, Dir: dir, Addr: addr, Server: n.Addr(), Database: db, User: AnyUser, More: more, As: as})
	Must(t, err)
	t.Cleanup(func() { p.Kill() })
	Must(t, p.Listening(t.Context(), time.Minute, addr))
	s := startSoak(t, db, urls...)
	s.writesTo(n)
	s.writesTo(n)
	if r := s.interrupt(0, "The promises held."); len(r.Errors) > 0 {
		t.Errorf("errors: %+v", r.Errors)
	}
	s.isRemovedFrom(n)
}

func TestSoakCannotRun(t *testing.T) {
	t.Parallel()
	path, err := Program()
	Must(t, err)
	url := "postgres://app:" + soakPassword + "@" + FreeAddr(t) + "/app"
	for args, want := range map[string]string{
		"": "name at least one member", url: "log in", "--for " + url: "lacks its value", "--html " + url: "name of a file", "--for 10 " + url: "must be a duration",
		"--clients 0 " + url: "--clients must", "--rate NaN " + url: "--rate must", "--json " + t.TempDir() + "/no/x " + url: "cannot write", "--odd": "unknown flag",
	} {
		c := exec.Command(path, append([]string{"soak"}, strings.Fields(args)...)...)
		if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), want) || strings.Contains(string(out), soakPassword) {
			t.Errorf("%s: status %d: %s", args, c.ProcessState.ExitCode(), out)
		}
	}
}
