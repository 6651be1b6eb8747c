package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	soakraw "fencepost/soak/raw"
)

// bouncer is a pooler that runs from a pgbouncer.ini, with a database of its own. $DIR, $PORT, $PGPORT, $DB and $PG in its files
// stand for what differs between runs.
type bouncer struct {
	*lab
	place
	dir, program string
	words        *strings.Replacer
}

// plainINI is followed by more lines of [pgbouncer], and other sections.
const plainINI = `[databases]
app = $PG
other = $PG
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $PORT
unix_socket_dir = $DIR
logfile = $DIR/log
auth_type = trust
auth_file = $DIR/users
admin_users = ops
pool_mode = transaction
query_wait_notify = 0
`

// layBouncer writes the files of a pooler in front of l's database.
func layBouncer(t *testing.T, l *lab, ini string) *bouncer {
	t.Helper()
	dir, err := os.MkdirTemp("", "ini-") // short enough for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o777))
	b := &bouncer{lab: &lab{t: t, node: l.node, db: l.db}, place: place{"ini", freeAddr(t), "app"}, dir: dir}
	b.program, err = program()
	must(t, err)
	b.words = strings.NewReplacer("$DIR", dir, "$PORT", fmt.Sprint(b.port()), "$PGPORT", fmt.Sprint(l.node.Port), "$DB", l.db,
		"$PG", fmt.Sprintf("host=127.0.0.1 port=%d dbname=%s", l.node.Port, l.db))
	b.file("pgbouncer.ini", ini)
	b.file("users", fmt.Sprintf("%q \"\"\n%q %q\n\"postgres\" \"\"\n\"ops\" \"\"\n", anyUser, appUser, appPassword))
	return b
}

func bareLab(t *testing.T) *lab {
	n, db := newDatabase(t, "18")
	return &lab{t: t, node: n, db: db}
}

func (b *bouncer) file(name, text string) {
	must(b.t, os.WriteFile(filepath.Join(b.dir, name), []byte(b.words.Replace(text)), 0o644))
}

// start starts a process, with a socket as systemd passes it unless that is nil, and waits until the process itself listens.
func (b *bouncer) start(socket *os.File, flags ...string) *exec.Cmd {
	b.t.Helper()
	c := exec.Command("sh", slices.Concat([]string{"-c", `LISTEN_PID=$$ exec "$@" pgbouncer.ini 2>>stderr`, "sh", b.program}, flags)...)
	if c.Dir = b.dir; socket != nil {
		c.ExtraFiles, c.Env = []*os.File{socket}, append(os.Environ(), "LISTEN_FDS=1")
	}
	must(b.t, c.Start())
	b.t.Cleanup(func() {
		_, _ = c.Process.Kill(), c.Wait() // it may have ended
		if b.t.Failed() || strings.Contains(b.log(), "] ERROR ") && b.program != os.Getenv("FENCEPOST_PGBOUNCER") {
			b.t.Errorf("log:\n%.5000s", b.log())
		}
	})
	b.logs(fmt.Sprintf(`\[%d\] LOG process up`, c.Process.Pid))
	return c
}

func (b *bouncer) log() string {
	text, _ := os.ReadFile(filepath.Join(b.dir, "stderr")) // it may not be there yet
	return string(text)
}

func (b *bouncer) logs(pattern string) {
	b.t.Helper()
	re := regexp.MustCompile(pattern)
	await(b.t, "the log has "+pattern, func() bool { return re.MatchString(b.log()) })
}

// client logs in as anyUser to app, unless params say otherwise.
func (b *bouncer) client(params ...string) *raw {
	b.t.Helper()
	return mustLogin(b.t, b.place, params...)
}

// holder is a client inside a transaction.
func (b *bouncer) holder(params ...string) *raw {
	c := b.client(params...)
	c.says(b.t, "C[BEGIN] Z[T]", query("BEGIN"))
	return c
}

func (b *bouncer) order(sql string) string {
	b.t.Helper()
	c := b.client("user", "ops", "database", "pgbouncer")
	defer c.close()
	got, err := c.exchange(1, query(sql))
	if err != nil || strings.HasPrefix(got, "E[") {
		b.t.Fatal(sql, got, err)
	}
	return got
}

// startEither starts the program that FENCEPOST_PGBOUNCER names, or ours.
func (b *bouncer) startEither() {
	if theirs := os.Getenv("FENCEPOST_PGBOUNCER"); theirs != "" {
		b.program = theirs
		b.start(nil, "-u", "nobody")
	} else {
		b.start(nil)
	}
}

// Each limit ends a session with PgBouncer's code and text. FENCEPOST_PGBOUNCER=/path/to/pgbouncer (1.25, as root) runs the same against that.
func TestErrorsOfPgBouncer(t *testing.T) {
	t.Parallel()
	l := bareLab(t)
	const newcomer = "a second client"
	for _, c := range []struct{ ini, others, before, set, then, want string }{
		{set: "max_client_conn=1", then: newcomer, want: "no more connections allowed (max_client_conn)"},
		{set: "max_db_client_connections=1", then: newcomer, want: "client connections exceeded (max_db_client_connections)"},
		{set: "max_user_client_connections=1", then: newcomer, want: "client connections exceeded (max_user_client_connections)"},
		{ini: "default_pool_size=1", others: "app", set: "query_wait_timeout='0.1'", then: "SELECT 1", want: "query_wait_timeout"},
		{ini: "max_db_connections=1", others: "app", set: "query_timeout='0.1'", then: "SELECT 1", want: "query_timeout"},
		{ini: "max_user_connections=1", others: "other", set: "query_wait_timeout='0.1'", then: "SELECT 1", want: "query_wait_timeout"},
		{before: "BEGIN", set: "query_timeout='0.1'", then: "SELECT pg_sleep(60)", want: "query timeout"},
		{before: "BEGIN", set: "idle_transaction_timeout='0.1'", want: "idle transaction timeout"},
		{before: "BEGIN", set: "transaction_timeout='0.1'", want: "transaction timeout"},
		{before: "SELECT 1", set: "client_idle_timeout=1", want: "client_idle_timeout"},
		{set: "max_packet_size=200", then: strings.Repeat(" ", 200), want: "bad packet header"},
		{ini: "disable_pqexec=1", then: "SELECT 1", want: "PQexec disallowed"},
		{ini: "pool_mode=statement", then: "BEGIN", want: "transaction blocks not allowed in statement pooling mode"},
	} {
		t.Run(c.ini+c.set, func(t *testing.T) {
			t.Parallel()
			b := layBouncer(t, l, plainINI+c.ini)
			b.startEither()
			cl := b.client()
			if c.others != "" {
				b.holder("database", c.others)
			}
			if c.before != "" {
				_, err := cl.query(c.before)
				must(t, err)
			}
			if c.set != "" {
				b.order("SET " + c.set)
			}
			var err error
			if c.then == newcomer {
				cl, err = dial(b.place.addr)
				must(t, err)
				defer cl.close()
				must(t, cl.write(startupPacket(version30, "user", anyUser, "database", "app")))
			} else if c.then != "" {
				must(t, cl.send(query(c.then)))
			}
			var m soakraw.Message
			for m.Type != 'E' {
				m, err = cl.next()
				must(t, err)
			}
			text, _, _ := strings.Cut(field(m.Body, 'M'), ": '") // PgBouncer adds the bytes of a bad header
			same(t, "error", field(m.Body, 'S')+" "+field(m.Body, 'C')+" "+text, "FATAL 08P01 "+c.want)
			b.logs(`LOG C-0x\w+: \S+@127.0.0.1:\d+ closing because: ` + regexp.QuoteMeta(c.want) + `.* \(age=\d+s\)`)
		})
	}
}

// The client stops inside its first packet or before its password, or the server stays silent.
func TestErrorsOfPgBouncerAtLogin(t *testing.T) {
	t.Parallel()
	l := bareLab(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	for method, want := range map[string]string{"plain": "client_login_timeout", "md5": "client_login_timeout", "trust": "client_login_timeout (server down)"} {
		b := layBouncer(t, l, plainINI+fmt.Sprintf("auth_type=%s\nclient_login_timeout=0.5\nserver_connect_timeout=1\n[databases]\nsilent=host=127.0.0.1 port=%d",
			method, silent.Addr().(*net.TCPAddr).Port))
		b.startEither()
		await(t, want, func() bool { // on a busy machine the time may end at an earlier step
			c, err := dial(b.place.addr)
			must(t, err)
			defer c.close()
			packet := startupPacket(version30, "user", appUser, "database", "silent")
			if method == "plain" {
				packet = packet[:6]
			}
			var m soakraw.Message
			for err = c.write(packet); err == nil && m.Type != 'E'; {
				m, err = c.next()
			}
			return err == nil && field(m.Body, 'S')+" "+field(m.Body, 'C')+" "+field(m.Body, 'M') == "FATAL 08P01 "+want &&
				(method != "trust" || strings.Contains(b.log(), "closing because: connect timeout"))
		})
	}
}

// A console holds few bytes of statements, and takes its next command when the client has read the answers so far.
func TestConsoleIsBounded(t *testing.T) {
	t.Parallel()
	b := layBouncer(t, bareLab(t), plainINI+"tcp_socket_buffer=65536")
	b.start(nil)
	c := b.client("user", "ops", "database", "pgbouncer")
	long := strings.Repeat(" ", 60<<10)
	c.says(t, "1 1 1 1 1 E[08P01] Z[I]", parse("", long), parse("", long), parse("a", long), parse(long, ""), parse("b", long), parse("c", long), sync_)

	const n = 12 // 2 MB in all, which exceeds the sockets' buffers
	must(t, c.Socket.(*net.TCPConn).SetReadBuffer(128<<10))
	must(t, c.send(append(slices.Repeat(script(query(strings.Repeat("SHOW CONFIG;", 30))), n), query("SET max_client_conn=76543"))...))
	for range 3 * n {
		same(t, "the last command has run", strings.Contains(b.order("SHOW CONFIG"), "76543"), false)
	}
	_, err := c.answers(n + 1)
	must(t, err)
	same(t, "the last command has run", strings.Contains(b.order("SHOW CONFIG"), "76543"), true)
}
