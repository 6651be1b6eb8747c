package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// urlPooler is a process that serves a URL. Its home directory is also its place for state files.
type urlPooler struct {
	*Pooler
	t          *testing.T
	home, port string
	argv, env  []string
}

// bareEnvironment has none of libpq's variables. It keeps those of make cover and make mutants.
func bareEnvironment(home string) []string {
	return []string{"HOME=" + home, "XDG_STATE_HOME=" + home, "STATE_DIRECTORY=",
		"GOCOVERDIR=" + os.Getenv("GOCOVERDIR"), "MUTANTS=" + os.Getenv("MUTANTS")}
}

// layURLPooler prepares fencepost serve with these arguments, on a free port that has another free one after it.
func layURLPooler(t *testing.T, home string, env []string, args ...string) *urlPooler {
	t.Helper()
	port := TwoFreePorts(t)
	p := &urlPooler{t: t, home: home, port: strconv.Itoa(port), env: append(bareEnvironment(home), env...)}
	p.argv = append([]string{try.Get(Program()), "serve", "--port", p.port}, args...)
	f, err := product.Lay(product.Config{
		Dir:      t.TempDir(),
		Env:      p.env,
		Settings: product.Settings{"fencepost": {"listen_port": port, "admin_http": fmt.Sprint("127.0.0.1:", port+1)}}, // only to find the process
		Run:      func(...string) []string { return p.argv },

		MayFallBack: true,
	})
	Must(t, err)
	p.Pooler = &Pooler{Fencepost: f, Addr: f.Addr}
	t.Cleanup(func() { p.Finish(t) })
	return p
}

func (p *urlPooler) start() *urlPooler {
	p.t.Helper()
	Must(p.t, p.Start(p.t.Context()))
	Await(p.t, "the start is logged", func() bool { return strings.Contains(p.Log(), "process up") })
	return p
}

// run runs a command for the console beside the process.
func (p *urlPooler) run(args ...string) string {
	p.t.Helper()
	c := exec.Command(try.Get(Program()), append(args, "--port", p.port)...)
	c.Dir = p.home
	out, err := c.CombinedOutput()
	Must(p.t, err, string(out))
	return string(out)
}

func (p *urlPooler) place(database string) Place { return Place{Addr: p.Addr, Database: database} }

// value runs a query in a new session of AppUser.
func value(ctx context.Context, at Place, sql string) (result string, err error) {
	conn, err := at.Pgx(ctx)
	if err != nil {
		return "", err
	}
	defer pgcluster.HangUp(conn)
	err = conn.QueryRow(ctx, sql).Scan(&result)
	return result, err
}

const insertAndTellPort = "INSERT INTO written SELECT 'url', coalesce(max(n), 0) + 1 FROM written RETURNING inet_server_port()::text"

func urlOf(user *url.Userinfo, database string, nodes ...*pgcluster.Node) string {
	var hosts []string
	for _, n := range nodes {
		hosts = append(hosts, n.Addr())
	}
	return fmt.Sprintf("postgres://%s@%s/%s", user, strings.Join(hosts, ","), database)
}

var appWithPassword = url.UserPassword(AppUser, AppPassword)

func TestURLFollowsAFailoverAndRemembersIt(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	g := StartGroup(t, Front{Standbys: 1})
	old, next := g.Nodes[0], g.Nodes[1]
	home := t.TempDir()
	p := layURLPooler(t, home, []string{"PGPASSWORD=" + AppPassword}, urlOf(url.User(AppUser), "e2e", next, old)).start()

	session, err := p.place("e2e").Pgx(ctx)
	Must(t, err)
	defer pgcluster.HangUp(session)
	var port string
	Must(t, session.QueryRow(ctx, insertAndTellPort).Scan(&port))
	Same(t, "the server of the first write", port, strconv.Itoa(old.Port))
	Must(t, g.Cluster.CatchUp(ctx))

	Must(t, old.Kill())
	Await(t, "the loss is noticed", func() bool { return !strings.Contains(p.run("console", "SHOW SHARDS"), "| healthy") })
	waiting := make(chan error, 1)
	go func() { waiting <- session.QueryRow(ctx, insertAndTellPort).Scan(&port) }()
	g.Promote(next)
	Must(t, <-waiting)
	Same(t, "the server of the write that has waited", port, strconv.Itoa(next.Port))
	Mentions(t, "explain", p.run("explain"), next.Addr())

	// The next process has another port, and lists the hosts in another order. At first it can reach only the old primary.
	Must(t, p.Stop())
	Must(t, next.Stop(ctx, pgcluster.Fast))
	Must(t, old.Start(ctx))
	p = layURLPooler(t, home, []string{"DATABASE_URL=" + urlOf(appWithPassword, "e2e", old, next)}, "env:DATABASE_URL").start()
	written := make(chan string, 1)
	go func() { written <- fmt.Sprint(value(ctx, p.place("e2e"), insertAndTellPort)) }()
	Await(t, "the old primary is checked and not chosen", func() bool { return strings.Contains(p.run("console", "SHOW REPLICATION"), "| writable") })
	Same(t, "the write waits", poll.Stays(500*time.Millisecond, func() bool { return len(written) == 0 }), true)
	Mentions(t, "the hint", p.run("console", "SHOW SHARDS"), "The newer primary "+next.Addr(), old.Addr()+" is writable")
	Must(t, next.Start(ctx))
	Same(t, "the server of the write after the restart", <-written, fmt.Sprint(strconv.Itoa(next.Port), nil))

	// A process for another cluster has a state file of its own.
	server, database := NewDatabase(t, "15")
	other := layURLPooler(t, home, nil, urlOf(appWithPassword, database, server)).start()
	got, err := value(ctx, other.place(database), "SELECT inet_server_port()::text")
	Check(t, "the other cluster", got, err, strconv.Itoa(server.Port))
	Mentions(t, "the log", other.Log(), `"state_file":"`+filepath.Join(home, "fencepost"))
}

func TestURLTakesItsTargetFromTheEnvironment(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	home, location := t.TempDir(), urlOf(appWithPassword, "e2e", g.Nodes...)
	env := []string{"PGTARGETSESSIONATTRS=standby"}
	const tellPort = "SELECT inet_server_port()::text"
	psql := exec.CommandContext(t.Context(), filepath.Join(g.Node.BinDir, "psql"), "-XAtc", tellPort, location)
	psql.Env = append(bareEnvironment(home), env...)
	want, err := psql.CombinedOutput()
	Must(t, err, string(want))
	got, err := value(t.Context(), layURLPooler(t, home, env, location).start().place("e2e"), tellPort)
	Check(t, "the server", got, err, strings.TrimSpace(string(want)))
}

func TestURLKeepsItsPasswordAndAdmitsNobodyElse(t *testing.T) {
	t.Parallel()
	server, database := NewDatabase(t, "15")
	p := layURLPooler(t, t.TempDir(), nil, urlOf(appWithPassword, database, server)+"?application_name=shop").start()
	got, err := value(t.Context(), p.place(database), "SHOW application_name")
	Check(t, "application_name", got, err, "shop")

	for _, login := range [][3]string{
		{AppUser, "wrong", database}, {AppUser, "", database}, {AnyUser, "", database}, {AnyUser, AppPassword, database},
		{AppUser, AppPassword, "fencepost"}, {"ops", "", "fencepost"}, {"fencepost", "", "fencepost"},
	} {
		if conn, err := Connect(t.Context(), p.place(login[2]), login[0], login[1]); err == nil {
			conn.Close(t.Context())
			t.Errorf("%q was admitted", login)
		}
	}

	_, err = p.Get(t.Context(), "/debug/survey")
	Mentions(t, "a survey without a login", fmt.Sprint(err), "401")
	p.Login = appWithPassword
	_, err = p.Get(t.Context(), "/debug/survey")
	Mentions(t, "a survey for the application's user", fmt.Sprint(err), "401")

	var said struct {
		URL          string `json:"url"`
		User         string `json:"user"`
		PasswordFile string `json:"password_file"`
	}
	lines := p.Lines(time.Time{}, "log in to the status page")
	if len(lines) != 1 {
		t.Fatalf("the log says %d times how to log in", len(lines))
	}
	Must(t, json.Unmarshal([]byte(lines[0].Text), &said))
	Same(t, "the page's URL", said.URL, "http://"+p.HTTP+"/login")
	Same(t, "the mode of the password's file", try.Get(os.Stat(said.PasswordFile)).Mode(), 0o600)
	pagePassword := strings.TrimSpace(string(try.Get(os.ReadFile(said.PasswordFile))))
	p.Login = url.UserPassword(said.User, pagePassword)

	shown := p.run("console", "RELOAD; SHOW CONFIG; SHOW DATABASES; SHOW USERS; SHOW SHARDS") + p.run("explain")
	for _, page := range []string{"/", "/metrics", "/debug/survey", "/debug/pprof/cmdline"} {
		shown += try.Get(p.Get(t.Context(), page))
	}
	Must(t, p.Stop())
	Mentions(t, "the log", p.Log(), "the password is on the command line")
	_, err = os.Stat(said.PasswordFile)
	Same(t, "the password's file is removed", os.IsNotExist(err), true)
	for line := range strings.Lines(shown + p.Log()) {
		if strings.Contains(line, pagePassword) || strings.Contains(line, "staple") { // This word of the password is the same with and without percent-encoding.
			t.Errorf("the password is shown: %q", line)
		}
	}
}

func TestURLWithAWrongPassword(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{Standbys: 1})
	home := t.TempDir()
	location := urlOf(url.UserPassword(AppUser, "wrong"), "e2e", g.Nodes...)
	p := layURLPooler(t, home, nil, location).start()

	// This ends before client_login_timeout, so the login must not wait for a primary.
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	_, err := Connect(ctx, p.place("e2e"), AppUser, "wrong")
	Mentions(t, "the client's error", fmt.Sprint(err), "password authentication failed", "28P01")

	check := exec.Command(try.Get(Program()), "check", "--connect", location)
	check.Env = p.env
	checked, _ := check.CombinedOutput()
	for _, advice := range []string{string(checked), p.run("explain"), p.run("console", "SHOW SHARDS")} {
		Mentions(t, "the advice", advice, "PGPASSWORD", "~/.pgpass")
		if strings.Contains(advice, "monitor_user") || strings.Contains(advice, "auth_file") {
			t.Errorf("the advice names a setting: %s", advice)
		}
	}
}

func TestURLNamesBothPortsWhenOneIsTaken(t *testing.T) {
	t.Parallel()
	server, database := NewDatabase(t, "15")
	p := layURLPooler(t, t.TempDir(), nil, urlOf(appWithPassword, database, server))
	taken, err := net.Listen("tcp", p.HTTP)
	Must(t, err)
	defer taken.Close()

	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	serve := exec.CommandContext(ctx, p.argv[0], p.argv[1:]...)
	serve.Env = p.env
	out, _ := serve.CombinedOutput()
	Same(t, "the exit code", serve.ProcessState.ExitCode(), 1)
	Mentions(t, "the error", string(out), "needs port "+p.port+" for clients", "Choose another pair with --port")

	Must(t, taken.Close())
	p.start()
}

func TestURLWithTLSAndAPasswordFile(t *testing.T) {
	t.Parallel()
	g := StartGroup(t, Front{})
	authority := testcert.New(t)
	OfferTLS(t, g.Node, authority, authority.Issue("localhost", nil))
	g.SQL("REVOKE CONNECT ON DATABASE postgres FROM PUBLIC", "ALTER ROLE app PASSWORD 'first'")
	home := t.TempDir()
	remember := func(password string) {
		Must(t, os.WriteFile(filepath.Join(home, ".pgpass"), []byte("*:*:e2e:app:"+strings.ReplaceAll(password, ":", `\:`)), 0o600))
	}
	remember("first")
	location := urlOf(url.User(AppUser), "e2e", g.Node) + "?sslmode=verify-full&channel_binding=require&sslrootcert="
	check := func(ca string) (string, error) {
		c := exec.Command(try.Get(Program()), "check", "--connect", "--strict", location+ca)
		c.Env = bareEnvironment(home)
		out, err := c.CombinedOutput()
		return string(out), err
	}
	Await(t, "the server offers TLS", func() bool { return g.Value("SHOW ssl") == "on" })
	out, err := check(authority.CA)
	Must(t, err, out)
	if out, err := check(testcert.New(t).CA); err == nil || !strings.Contains(out, "certificate") {
		t.Errorf("with another CA: %s", out)
	}

	own := authority.Issue("fencepost", nil)
	p := layURLPooler(t, home, nil, location+authority.CA, "--tls-cert", own.Cert, "--tls-key", own.Key).start()
	Await(t, "the primary is found", func() bool { return strings.Contains(p.run("console", "SHOW SHARDS"), "| healthy") })
	g.SQL("ALTER ROLE app PASSWORD $$" + AppPassword + "$$")
	remember(AppPassword)
	Must(t, p.Signal(syscall.SIGHUP))
	Await(t, "the reload is done", func() bool { return strings.Contains(p.Log(), "settings reloaded") })
	const usesTLS = "SELECT ssl::text FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
	got, err := value(t.Context(), Place{Name: OverTLS, Addr: p.Addr, Database: "e2e"}, usesTLS)
	Check(t, "TLS with the server", got, err, "true")
	if _, err := value(t.Context(), p.place("e2e"), usesTLS); err == nil {
		t.Error("a client without TLS was admitted")
	}
}

func TestURLOnAReadOnlyFileSystem(t *testing.T) {
	t.Parallel()
	const script = `for dir in /tmp /var/lib; do mount --rbind $dir $dir && mount -o remount,bind,ro $dir || exit; done
		unset HOME XDG_STATE_HOME; exec "$@"`
	readOnly := []string{"unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh"}
	if out, err := exec.Command(readOnly[0], append(readOnly[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("no mount namespace: %v: %s", err, out)
	}
	server, database := NewDatabase(t, "15")
	p := layURLPooler(t, t.TempDir(), []string{"PATH=" + os.Getenv("PATH")}, urlOf(appWithPassword, database, server))
	p.argv = slices.Concat(readOnly, p.argv)
	p.start()
	got, err := value(t.Context(), p.place(database), "SELECT 'served'")
	Check(t, "a query", got, err, "served")
	Mentions(t, "the log", p.Log(), "forgets failovers when it restarts", "/dev/shm/.s.PGSQL."+p.port)
	Mentions(t, "the console", p.run("console", "SHOW SHARDS"), server.Addr())
}
