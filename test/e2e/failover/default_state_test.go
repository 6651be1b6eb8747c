package failover

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// installation is a Fencepost that keeps its port and its directories over restarts, and has no line about a state file.
type installation struct {
	*urlPooler
	startedAt time.Time
	program   string
	more      string // further sections of a TOML file
}

// The ways to give an installation its hosts.
const (
	inShard    = "shard"
	inDatabase = "database"
	inURL      = "url"
	inINI      = "ini"
	byInit     = "init"
)

func newInstallation(t *testing.T, home string, env ...string) *installation {
	return &installation{urlPooler: layURLPooler(t, home, env), program: try.Get(Program())}
}

// configure writes the settings for the next start or reload.
func (in *installation) configure(way string, hosts ...string) *installation {
	in.t.Helper()
	path := filepath.Join(in.home, in.port+".toml")
	write := func(path, format string, args ...any) {
		Must(in.t, os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o600))
	}
	list := `hosts = ["` + strings.Join(hosts, `", "`) + `"]`
	common := fmt.Sprintf("[fencepost]\nlisten_port = %s\nadmin_http = %q\n[users.%s]\npassword = %q\n", in.port, in.HTTP, AppUser, AppPassword)
	location := fmt.Sprintf("postgres://%s@%s/e2e", appWithPassword, strings.Join(hosts, ","))
	in.argv = []string{in.program, "serve", path}
	switch way {
	case inShard:
		write(path, "%s[shards.main]\n%s\n[databases.e2e]\nshard = 'main'\n%s", common, list, in.more)
	case inDatabase:
		write(path, "%s[databases.e2e]\n%s\n", common, list)
	case inURL:
		in.argv = []string{in.program, "serve", "--port", in.port, location}
	case byInit:
		Must(in.t, os.RemoveAll(path))
		c := exec.Command(in.program, "init", "--port", in.port, location, path)
		c.Env = in.env
		out, err := c.CombinedOutput()
		Must(in.t, err, string(out))
	case inINI:
		var names, ports []string
		for _, host := range hosts {
			name, port, _ := net.SplitHostPort(host)
			names, ports = append(names, name), append(ports, port)
		}
		path = filepath.Join(in.home, "pgbouncer.ini")
		write(path+".users", "%q %q\n", AppUser, AppPassword)
		write(path, "[databases]\ne2e = host=%s port=%s target_session_attrs=read-write\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\n"+
			"admin_http = %s\nauth_file = %s.users\nlogfile = %s/pgbouncer.log\nlog_format = json\n",
			strings.Join(names, ","), strings.Join(ports, ","), in.port, in.HTTP, path, in.home)
		in.argv = []string{in.program, "pgbouncer", path}
	}
	return in
}

// insert starts a write, which may have to wait. The channel gets its error.
func (in *installation) insert(who string) <-chan error {
	done := make(chan error, 1)
	ctx, cancel := context.WithTimeout(in.t.Context(), Patience)
	go func() {
		defer cancel()
		_, err := value(ctx, in.place("e2e"), fmt.Sprintf("INSERT INTO written VALUES ($$%s$$, 1) RETURNING who", who))
		done <- err
	}()
	return done
}

// insertThatWaits starts a write, and gives it time to reach the wrong server after the process has checked that server.
func (in *installation) insertThatWaits(who string, wrong *pgcluster.Node) <-chan error {
	in.t.Helper()
	done := in.insert(who)
	in.awaitCheckOfWritableServer()
	poll.Stays(1500*time.Millisecond, func() bool { return len(done) == 0 })
	Same(in.t, "rows on the wrong server", rowsOf(in.t, wrong, who), 0)
	return done
}

func (in *installation) awaitCheckOfWritableServer() {
	in.t.Helper()
	Await(in.t, "a writable server is checked", func() bool { return len(in.Lines(in.startedAt, "reports: writable")) > 0 })
}

func (in *installation) start() {
	in.t.Helper()
	in.startedAt = time.Now().Truncate(time.Millisecond)
	in.urlPooler.start()
}

func (in *installation) hasSavedAFailover() (found bool) {
	filepath.WalkDir(in.home, func(path string, _ fs.DirEntry, _ error) error {
		if strings.HasSuffix(path, ".state") {
			found = found || strings.Contains(File(in.t, path), `"timeline":2`)
		}
		return nil
	})
	return found
}

func rowsOf(t *testing.T, n *pgcluster.Node, who string) (count int) {
	t.Helper()
	conn, err := n.Connect(t.Context(), "e2e")
	Must(t, err)
	defer pgcluster.HangUp(conn)
	Must(t, conn.QueryRow(t.Context(), "SELECT count(*) FROM written WHERE who = $1", who).Scan(&count))
	return count
}

// lastingDir is a directory that a reboot would not erase.
func lastingDir(t *testing.T) string {
	dir := try.Get(os.MkdirTemp("/var/tmp", "fencepost-"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// All installations see one failover. After a power cut the old primary boots first, and each of them starts with one more host.
func TestDefaultStateFileOutlastsAPowerCut(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	hosts := []string{old.Addr(), next.Addr()}
	moreHosts := []string{FreeAddr(t), next.Addr(), old.Addr()}

	all := map[string]*installation{}
	afterCut := map[string]func(){}
	add := func(name, way string, in *installation) *installation {
		all[name] = in.configure(way, hosts...)
		afterCut[name] = func() { in.configure(way, moreHosts...) }
		return in
	}
	for _, way := range []string{inShard, inDatabase, inURL, inINI, byInit} {
		add(way, way, newInstallation(t, t.TempDir()))
	}
	if _, err := os.Stat("/var/lib/fencepost"); err != nil { // That directory would be preferred.
		add("only a logfile", inINI, newInstallation(t, lastingDir(t), "HOME=", "XDG_STATE_HOME="))
		add("only a home", inShard, newInstallation(t, lastingDir(t), "XDG_STATE_HOME="))
	}
	grown := add("init after a URL", inURL, newInstallation(t, t.TempDir()))
	afterCut["init after a URL"] = func() { grown.configure(byInit, moreHosts...) }
	reloaded := add("renamed by a reload", inDatabase, newInstallation(t, t.TempDir()))
	afterCut["renamed by a reload"] = func() { reloaded.configure(inShard, moreHosts...) }
	reloaded.configure(inDatabase, old.Addr())
	for _, in := range all {
		in.start()
	}
	reloaded.configure(inDatabase, hosts...).run("console", "RELOAD")

	Must(t, old.Kill())
	g.Promote(next)
	for name, in := range all {
		Must(t, <-in.insert("before "+name), name)
	}
	for name, in := range all {
		Await(t, name+" has saved the failover", in.hasSavedAFailover)
		Must(t, in.Kill())
	}
	Must(t, next.Stop(ctx, pgcluster.Fast))
	Must(t, old.Start(ctx))

	writes := map[string]<-chan error{}
	for name, in := range all {
		afterCut[name]()
		in.start()
		writes[name] = in.insert(name)
	}
	for _, in := range all {
		in.awaitCheckOfWritableServer()
	}
	poll.Stays(1500*time.Millisecond, func() bool { return len(writes[inShard]) == 0 })
	Must(t, next.Start(ctx))
	for name, done := range writes {
		Should(t, <-done, name)
		if lost, kept := rowsOf(t, old, name), rowsOf(t, next, name); lost != 0 || kept != 1 {
			t.Errorf("%s: the old primary has %d rows, and the new one %d", name, lost, kept)
		}
	}
}

func TestDefaultStateFileOfTheLastRelease(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	upgraded, rolledBack := newInstallation(t, t.TempDir()), newInstallation(t, t.TempDir())
	upgraded.program = released
	Must(t, old.Kill())
	g.Promote(next)
	for i, in := range []*installation{upgraded, rolledBack} {
		in.configure(inURL, old.Addr(), next.Addr()).start()
		Must(t, <-in.insert(fmt.Sprint("before ", i)))
		Must(t, in.Stop())
	}
	Must(t, next.Stop(t.Context(), pgcluster.Fast))
	Must(t, old.Start(t.Context()))

	upgraded.program, rolledBack.program = rolledBack.program, upgraded.program
	upgraded.configure(inShard, old.Addr(), next.Addr(), FreeAddr(t)).start()
	rolledBack.configure(inURL, old.Addr(), next.Addr()).start()
	first, second := upgraded.insertThatWaits("upgraded", old), rolledBack.insertThatWaits("rolled back", old)
	Must(t, next.Start(t.Context()))
	Must(t, <-first)
	Must(t, <-second)
}

// Each installation has served one cluster, and then finds an empty one at the same address.
func TestDefaultStateFileAndANewCluster(t *testing.T) {
	t.Parallel()
	first, empty := StartGroup(t, Front{}).Node, StartGroup(t, Front{}).Node
	const fleet = "[fleet]\nname = 'f'\nmember = 'm'\nbind = %q\nsecret_key = 'AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA='\n"
	for name, c := range map[string]struct {
		way, host                                   string
		isMember, hasSilentHost, keepsRunning, isOK bool
	}{
		"a developer's file":      {way: inShard, host: "127.0.0.1", isOK: true},
		"a developer's URL":       {way: inURL, host: "localhost", isOK: true},
		"a developer's ini":       {way: inINI, host: "127.0.0.1", isOK: true},
		"not a loopback address":  {way: inShard, host: "db.test"},
		"a member of a fleet":     {way: inShard, host: "127.0.0.1", isMember: true},
		"another host is down":    {way: inShard, host: "127.0.0.1", hasSilentHost: true},
		"while Fencepost is up":   {way: inShard, host: "127.0.0.1", keepsRunning: true},
		"a lost volume and a URL": {way: inURL, host: "db.test"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			front := StartRelay(t, first.Addr())
			_, port, _ := net.SplitHostPort(front.Addr())
			hosts := []string{net.JoinHostPort(c.host, port)}
			if c.hasSilentHost {
				hosts = append(hosts, FreeAddr(t))
			}
			in := newInstallation(t, t.TempDir(), "PATH="+os.Getenv("PATH"))
			if c.isMember {
				in.more = fmt.Sprintf(fleet, FreeAddr(t))
			}
			in.configure(c.way, hosts...)
			if c.host == "db.test" {
				zone := NewZone(t)
				zone.Names[c.host] = "127.0.0.1"
				zone.Write()
				in.argv = zone.Command(in.argv...)
			}
			in.start()
			Must(t, <-in.insert("before "+name))

			if !c.keepsRunning {
				Must(t, in.Stop())
			}
			front.Lead(empty.Addr())
			front.Reset()
			if !c.keepsRunning {
				in.start()
			}
			if !c.isOK {
				done := in.insertThatWaits(name, empty)
				Await(t, "the new cluster is refused", func() bool { return strings.Contains(in.Log(), "it is refused") })
				Same(t, "rows on the empty cluster", rowsOf(t, empty, name), 0)
				in.run("console", "FORGET main")
				Must(t, <-done)
				return
			}
			Must(t, <-in.insert(name))
			Must(t, in.Stop())
			in.start()
			Must(t, <-in.insert("after "+name))
			Same(t, "rows on the new cluster", rowsOf(t, empty, name)+rowsOf(t, empty, "after "+name), 2)
			Same(t, "how often the file gave way", len(in.Lines(time.Time{}, "belong to a new cluster")), 1)
		})
	}
}

// An operator serves the old primary on a second port, to save its data. The FORGET there must not reach the first process.
func TestUnrelatedProcessesKeepTheirOwnState(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	home := t.TempDir()
	Must(t, old.Kill())
	g.Promote(next)
	main := newInstallation(t, home).configure(inURL, old.Addr(), next.Addr())
	main.start()
	Must(t, <-main.insert("before"))
	Must(t, main.Stop())
	Must(t, next.Stop(ctx, pgcluster.Fast))
	Must(t, old.Start(ctx))

	second := newInstallation(t, home).configure(inURL, old.Addr(), next.Addr())
	second.start()
	done := second.insertThatWaits("second", old)
	second.run("console", "FORGET main")
	Must(t, <-done)
	Must(t, second.Stop())

	main.start()
	done = main.insertThatWaits("main", old)
	Must(t, next.Start(ctx))
	Must(t, <-done)
}
