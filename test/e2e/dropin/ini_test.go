package dropin

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	soakraw "fencepost/soak/raw"
	. "fencepost/test/e2e"
)

func order(b *Bouncer, sql string) string {
	b.T.Helper()
	c := b.Client("user", "ops", "database", "pgbouncer")
	defer c.Terminate()
	got, err := c.Exchange(1, Query(sql))
	if err != nil || strings.HasPrefix(got, "E[") {
		b.T.Fatal(sql, got, err)
	}
	return got
}

// startEither starts the program that FENCEPOST_PGBOUNCER names, or ours.
func startEither(b *Bouncer) {
	if theirs := os.Getenv("FENCEPOST_PGBOUNCER"); theirs != "" {
		b.Program = theirs
		b.Start(nil, "-u", "nobody")
	} else {
		b.Start(nil)
	}
}

// Each limit ends a session with PgBouncer's code and text. FENCEPOST_PGBOUNCER=/path/to/pgbouncer (1.25, as root) runs the same against that.
func TestErrorsOfPgBouncer(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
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
			b := LayBouncer(t, l, PlainINI+c.ini)
			startEither(b)
			cl := b.Client()
			if c.others != "" {
				b.Holder("database", c.others)
			}
			if c.before != "" {
				_, err := cl.Query(c.before)
				Must(t, err)
			}
			if c.set != "" {
				order(b, "SET "+c.set)
			}
			var err error
			if c.then == newcomer {
				cl, err = Dial(b.Place.Addr)
				Must(t, err)
				defer cl.Terminate()
				Must(t, cl.Write(StartupPacket(Version30, "user", AnyUser, "database", "app")))
			} else if c.then != "" {
				Must(t, cl.Send(Query(c.then)))
			}
			var m soakraw.Message
			for m.Type != 'E' {
				m, err = cl.Next()
				Must(t, err)
			}
			text, _, _ := strings.Cut(Field(m.Body, 'M'), ": '") // PgBouncer adds the bytes of a bad header
			Same(t, "error", Field(m.Body, 'S')+" "+Field(m.Body, 'C')+" "+text, "FATAL 08P01 "+c.want)
			b.Logs(`LOG C-0x\w+: \S+@127.0.0.1:\d+ closing because: ` + regexp.QuoteMeta(c.want) + `.* \(age=\d+s\)`)
		})
	}
}

// The client stops inside its first packet or before its password, or the server stays silent.
func TestErrorsOfPgBouncerAtLogin(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	defer silent.Close()
	for method, want := range map[string]string{"plain": "client_login_timeout", "md5": "client_login_timeout", "trust": "client_login_timeout (server down)"} {
		b := LayBouncer(t, l, PlainINI+fmt.Sprintf("auth_type=%s\nclient_login_timeout=0.5\nserver_connect_timeout=1\n[databases]\nsilent=host=127.0.0.1 port=%d",
			method, silent.Addr().(*net.TCPAddr).Port))
		startEither(b)
		Await(t, want, func() bool { // on a busy machine the time may end at an earlier step
			c, err := Dial(b.Place.Addr)
			Must(t, err)
			defer c.Terminate()
			packet := StartupPacket(Version30, "user", AppUser, "database", "silent")
			if method == "plain" {
				packet = packet[:6]
			}
			var m soakraw.Message
			for err = c.Write(packet); err == nil && m.Type != 'E'; {
				m, err = c.Next()
			}
			return err == nil && Field(m.Body, 'S')+" "+Field(m.Body, 'C')+" "+Field(m.Body, 'M') == "FATAL 08P01 "+want &&
				(method != "trust" || strings.Contains(b.Log(), "closing because: connect timeout"))
		})
	}
}

// A console holds few bytes of statements, and takes its next command when the client has read the answers so far.
func TestConsoleIsBounded(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"tcp_socket_buffer=65536")
	b.Start(nil)
	c := b.Client("user", "ops", "database", "pgbouncer")
	long := strings.Repeat(" ", 60<<10)
	c.Says(t, "1 1 1 1 1 E[08P01] Z[I]", Parse("", long), Parse("", long), Parse("a", long), Parse(long, ""), Parse("b", long), Parse("c", long), Sync)

	const n = 12 // 2 MB in all, which exceeds the sockets' buffers
	Must(t, c.Socket.(*net.TCPConn).SetReadBuffer(128<<10))
	Must(t, c.Send(append(slices.Repeat(Script(Query(strings.Repeat("SHOW CONFIG;", 30))), n), Query("SET max_client_conn=76543"))...))
	for range 3 * n {
		Same(t, "the last command has run", strings.Contains(order(b, "SHOW CONFIG"), "76543"), false)
	}
	_, err := c.Answers(n + 1)
	Must(t, err)
	Same(t, "the last command has run", strings.Contains(order(b, "SHOW CONFIG"), "76543"), true)
}
