package dropin

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// iniKeys are lines of a pgbouncer.ini, and what shows their effect.
var iniKeys = []struct {
	name, ini string
	shows     func(t *testing.T, b *Bouncer)
}{
	{"reserve", "default_pool_size=1\nreserve_pool_size=1\nreserve_pool_timeout=0.1", func(t *testing.T, b *Bouncer) {
		b.Holder()
		b.Holder()
		order(b, "SET query_wait_timeout=0.4")
		b.Client().Says(t, "E[08P01] EOF", Query("SELECT 1"))
	}},
	{"limit of a server", "max_server_connections=1", func(t *testing.T, b *Bouncer) {
		first := b.Client()
		b.Holder("database", "other", "user", AppUser)
		b.Logs("closing because: evicted")
		order(b, "SET query_wait_timeout=0.1")
		first.Says(t, "E[08P01] EOF", Query("SELECT 1"))
	}},
	{"a storm starves no other database", "max_user_connections=1", func(t *testing.T, b *Bouncer) {
		defer load(b, math.MaxInt)()
		Await(t, "clients queue", func() bool { return strings.Count(order(b, "SHOW CLIENTS"), "waiting") == 3 })
		b.Client("database", "other").Asks(t, "SELECT 1", "1")
	}},
	{"key and certificate", "", func(t *testing.T, b *Bouncer) {
		pair := testcert.New(t).Issue("localhost", nil)
		Same(t, "half a pair", order(b, "SET server_tls_key_file='"+pair.Key+"'")[0], 'N')
		Same(t, "the whole pair", order(b, "SET server_tls_cert_file='"+pair.Cert+"'"), "C[SET] Z[I]")
		b.Logs(`applied=.server_tls_cert_file server_tls_key_file`)
	}},
	{"rules for replication", "", func(t *testing.T, b *Bouncer) {
		b.File("hba", "host all all all trust")
		order(b, "SET auth_hba_file=hba; SET auth_type=hba")
		b.Client("user", "postgres", "replication", "database")
		_, err := b.Login("user", "postgres", "replication", "on")
		Same(t, "all admits a physical client", err == nil, false)
	}},
	{"connect_query", "[databases]\napp = $PG user=postgres pool_size=1 timezone=Asia/Tokyo datestyle=German client_encoding=LATIN1 application_name=x " +
		"connect_query='SET work_mem=77; SET a.b=''c d''; SET ROLE client'\nother = $PG connect_query=nonsense", func(t *testing.T, b *Bouncer) {
		for _, sql := range []string{"", "SET work_mem=88; SET a.b=e; SET ROLE app", "RESET ALL", "CREATE TEMP TABLE t()"} {
			c := b.Client()
			_, err := c.Query(sql)
			Must(t, err)
			c.Terminate()
			b.Client().Asks(t, "SELECT current_setting('work_mem') || current_setting('a.b') || current_user", "77kBc dclient")
		}
		p := b.Client().Params
		Same(t, "parameters", p["TimeZone"]+p["DateStyle"][:6]+p["client_encoding"]+p["application_name"], "Asia/TokyoGermanLATIN1x")
		b.Client("database", "other").Asks(t, "SELECT 1", "1")
		b.Logs("WARNING .*connect_query")
	}},
	{"connect_query drops rights", "[databases]\napp = $PG user=postgres pool_mode=session connect_query='SET log_temp_files=77; SET ROLE client'", func(t *testing.T, b *Bouncer) {
		for range 3 {
			c := b.Holder()
			c.Says(t, "C[RESET] Z[T]", Query("RESET ROLE")) // as between two clients
			c.Asks(t, "SELECT current_user", "client")
		}
	}},
	{"socket mode at a takeover", "", func(t *testing.T, b *Bouncer) {
		group := os.Getgid()
		if os.Getuid() == 0 {
			group++ // root may give a file to any group
		}
		b.File("pgbouncer.ini", fmt.Sprint(PlainINI, "unix_socket_mode=0700\nunix_socket_group=", group))
		b.Start(nil, "-R")
		file, err := os.Stat(b.Words.Replace("$DIR/.s.PGSQL.$PORT"))
		Must(t, err)
		Same(t, "mode", file.Mode().Perm(), 0o700)
		Same(t, "group", int(file.Sys().(*syscall.Stat_t).Gid), group)
	}},
	{"check", "default_pool_size=1\nserver_check_delay=0\nserver_check_query=SELECT set_config('a.n', concat(current_setting('a.n', true), 'x'), false)", func(t *testing.T, b *Bouncer) {
		c := b.Client()
		Await(t, "the check runs", func() bool { got, _ := c.Query("SELECT current_setting('a.n', true) LIKE 'x%'"); return got == "t" })
		first, err := c.Query("SELECT pg_backend_pid()")
		Must(t, err)
		order(b, "SET server_check_query='SELECT 1/0'")
		// A connection that is still busy with the end of the last transaction is known to be alive, and gets no check.
		Await(t, "the client gets a new connection", func() bool {
			pid, err := c.Query("SELECT pg_backend_pid()")
			Must(t, err)
			return pid != first
		})
		b.Logs("server_check_query failed")
	}},
	{"reset always", "default_pool_size=1\nserver_reset_query_always=1\nserver_reset_query=RESET work_mem; SET a.r=ran", func(t *testing.T, b *Bouncer) {
		c := b.Client()
		c.Says(t, "C[SET] Z[I]", Query("SET work_mem=88"))
		c.Asks(t, "SELECT current_setting('work_mem') || current_setting('a.r')", "88kBran")
	}},
	{"fast close", "pool_mode=session\nserver_fast_close=1", func(t *testing.T, b *Bouncer) {
		c := b.Holder()
		order(b, "RECONNECT")
		Must(t, c.Hold(Conversation{{Script(Query("COMMIT")), "C[COMMIT] Z[I]"}, {nil, "E[57P01] EOF"}}))
	}},
	{"hosts", "[databases]\napp = $PG host=/nowhere,127.0.0.1,localhost\nother = $PG host=/nowhere,127.0.0.1,localhost load_balance_hosts=disable", func(t *testing.T, b *Bouncer) {
		for range 2 {
			b.Holder()
			b.Holder("database", "other")
		}
		b.Logs(`(?s)app/client@localhost:\d+ new conn`)
		b.Logs(`(?s)(other/client@127.0.0.1:\d+ new conn.*){2}`)
		Await(t, "the name is watched", func() bool { return strings.Contains(order(b, "SHOW DNS_HOSTS"), "localhost") })
	}},
	{"idle pools", "pool_idle_timeout=0.1\nserver_idle_timeout=0.1\nstats_period=1", func(t *testing.T, b *Bouncer) {
		b.Client().Terminate()
		Await(t, "the pool is gone", func() bool { return !strings.Contains(order(b, "SHOW POOLS"), "D[app") })
		b.Logs(`LOG stats: \d+ xacts/s, .* wait \d+ us`)
	}},
	{"logins", "application_name_add_host=1\nlogin_notify_message=hello\nlogfile=/dev/full\n[users]\nlimited = pool_size=1", func(t *testing.T, b *Bouncer) {
		c := b.Client("application_name", "x")
		c.Asks(t, "SELECT current_setting('application_name')", "x - "+c.Socket.LocalAddr().String())
		for name, want := range map[string]string{AnyUser: " N", "unknown": "E[28000]", "limited": "E[28000]"} {
			c, err := Dial(b.Place.Addr)
			Must(t, err)
			if got, err := c.Startup(Version30, "user", name, "database", "app"); !strings.Contains(got, want) {
				t.Error(name, got, err)
			}
			c.Terminate()
		}
		c.Says(t, "E[0A000] EOF", Query("set session fencepost.target = standby"))
	}},
	{"round robin", "server_round_robin=1\ndefault_pool_size=2", func(t *testing.T, b *Bouncer) {
		both := []*Raw{b.Holder(), b.Holder()}
		for _, c := range both {
			c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
		}
		first, err := both[0].Query("SELECT pg_backend_pid()")
		Must(t, err)
		both[0].Asks(t, "SELECT pg_backend_pid() = "+first, "f")
	}},
	{"idle automatic databases", "autodb_idle_timeout=0.1\nserver_idle_timeout=0.1\n[databases]\n* = host=127.0.0.1 port=$PGPORT", func(t *testing.T, b *Bouncer) {
		b.Client().Terminate()
		b.Client("database", b.DB).Terminate()
		Await(t, "the pool is gone", func() bool { return !strings.Contains(order(b, "SHOW POOLS"), "D["+b.DB) })
		Same(t, "a listed database keeps its pool", strings.Contains(order(b, "SHOW POOLS"), "D[app"), true)
	}},
	{"levels of the log", "log_connections=0\nlog_disconnections=0\nlog_pooler_errors=0", func(t *testing.T, b *Bouncer) {
		b.Client().Says(t, "E[0A000] EOF", Query("SET fencepost.target = standby"))
		b.Client().Says(t, "E[0A000] EOF", Query("/* x */ SELECT 1; SET fencepost.target = standby"))
		order(b, "RELOAD")
		b.Logs("settings reloaded")
		for _, text := range []string{"login attempt", "closing because", "pooler error", "DEBUG"} {
			Same(t, text, strings.Contains(b.Log(), text), false)
		}
		b.Start(nil, "-R", "--verbose")
		Await(t, "debug lines", func() bool {
			return CancelKey(b.Place.Addr, 1, []byte("none")) == nil && strings.Contains(b.Log(), "DEBUG")
		})
	}},
	{"ciphers and curves", "", func(t *testing.T, b *Bouncer) {
		ca := testcert.New(t)
		pair := ca.Issue("localhost", nil)
		b.File("pgbouncer.ini", PlainINI+"client_tls_sslmode=allow\nclient_tls_protocols=tlsv1.2\nclient_tls_ecdhcurve=secp384r1\n"+
			"client_tls_ciphers=ECDHE-ECDSA-AES256-GCM-SHA384\nclient_tls_key_file="+pair.Key+"\nclient_tls_cert_file="+pair.Cert)
		order(b, "RELOAD")
		c, err := tls.Dial("tcp", b.Place.Addr, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost", NextProtos: []string{"postgresql"}})
		Must(t, err)
		defer c.Close()
		Same(t, "cipher", c.ConnectionState().CipherSuite, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384)
		Same(t, "curve", c.ConnectionState().CurveID, tls.CurveP384)
	}},
	{"cancels after two takeovers", "", func(t *testing.T, b *Bouncer) {
		b.Hold()
		var old []*Raw
		for i := range 2 {
			old = append(old, b.Client())
			Must(t, old[i].Blocked("runs"))
			b.Start(nil, "-R")
			b.Logs(fmt.Sprintf("(?s)(has left the shared port.*){%d}", i+1))
		}
		for _, c := range old {
			Must(t, c.Cancel(b.Place.Addr))
			got, err := c.Answers(1)
			Check(t, "the statement", got, err, "E[57014] Z[I]")
		}
	}},
	{"SIGQUIT", "", func(t *testing.T, b *Bouncer) {
		next := b.Start(nil, "-R")
		b.Logs("LOG stopped")
		c := b.Holder()
		Must(t, errors.Join(next.Process.Signal(syscall.SIGQUIT), c.Hold(Conversation{{nil, "E[57P01] EOF"}})))
	}},
	{"views", "", func(t *testing.T, b *Bouncer) {
		b.Holder()
		for view, want := range map[string]string{"CONFIG": "pgbouncer.ini|", "ACTIVE_SOCKETS": "D[S|client|app|"} {
			Same(t, view, strings.Contains(order(b, "SHOW "+view), want), true)
		}
		got, err := b.Client("user", "ops", "database", "pgbouncer", "application_name", "pgmetrics").Exchange(1, Query("SHOW STATS"))
		Must(t, err)
		Same(t, "columns for pgmetrics", 1+strings.Count(got, "|")/strings.Count(got, "D["), 23)
	}},
	{"suspend", "", func(t *testing.T, b *Bouncer) {
		c := b.Holder()
		order(b, "SUSPEND")
		Must(t, c.Send(Query("COMMIT")))
		if m, err := c.Conn.Next(time.Now().Add(200 * time.Millisecond)); err == nil {
			t.Fatal("answered:", Note(m))
		}
		order(b, "RESUME")
		got, err := c.Answers(1)
		Check(t, "behind RESUME", got, err, "C[COMMIT] Z[I]")
	}},
	{"console", "", func(t *testing.T, b *Bouncer) {
		b.Client().Asks(t, "SELECT 1"+strings.Repeat(" ", 20000), "1")
		cfg, err := pgx.ParseConfig("postgres://ops@" + b.Place.Addr + "/pgbouncer")
		Must(t, err)
		notice := ""
		cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notice = n.Message }
		c, err := pgx.ConnectConfig(t.Context(), cfg) // it prepares, and asks for binary numbers
		Must(t, err)
		defer c.Close(t.Context())
		for _, q := range [][3]string{{"SHOW STATS", "total_received", "20014"}, {"SHOW nonsense"}, {"SHOW POOLS", "cl_active", "1"}, {"SHOW LATENCY", "count", "1"}} {
			rows, _ := c.Query(t.Context(), q[0]) // the rows have the error
			row, err := pgx.CollectOneRow(rows, pgx.RowToMap)
			if got, _ := json.Marshal(row[q[1]]); (err != nil) != (q[1] == "") || err == nil && string(got) != q[2] {
				t.Error(q, row, err)
			}
		}
		b.File("pgbouncer.ini", PlainINI+"listen_backlog=7")
		Must(t, c.PgConn().ExecParams(t.Context(), "RELOAD", nil, nil, nil, nil).Read().Err)
		Same(t, "notice", notice, "these changes need a restart: listen_backlog")
	}},
}

func TestKeysOfPgBouncer(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	for _, c := range iniKeys {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := LayBouncer(t, l, PlainINI+c.ini)
			b.Start(nil)
			c.shows(t, b)
		})
	}
}

// Files in the styles of distributions, images and operators: each lets a client in by its password, and its owner into the console.
func TestStylesOfINI(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/styles.ini")
	Must(t, err)
	l, ca := BareLab(t), testcert.New(t)
	pair := ca.Issue("localhost", nil)
	for _, ini := range strings.Split(string(text), ";;; ")[1:] {
		name, ini, _ := strings.Cut(ini, "\n")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := LayBouncer(t, l, strings.NewReplacer("$CERT", pair.Cert, "$KEY", pair.Key, "$CA", ca.CA, "$GID", fmt.Sprint(os.Getgid())).Replace(ini)+
				"[pgbouncer]\nlisten_addr=127.0.0.1\nlisten_port=$PORT\nunix_socket_dir=$DIR")
			b.File("hba", "local pgbouncer pgbouncer peer\nhost all all 0.0.0.0/0 md5\n")
			b.File("more.ini", "\ufeff[databases]\r\n$DB\t=\t$PG\r\n")
			b.Start(nil)
			for to, sql := range map[string]string{"host=127.0.0.1 user=app dbname=$DB": "SELECT 1", "host=$DIR user=pgbouncer dbname=pgbouncer": "SHOW POOLS"} {
				cfg, err := pgconn.ParseConfig(b.Words.Replace(to + " port=$PORT"))
				Must(t, err)
				cfg.Password = AppPassword
				c, err := pgconn.ConnectConfig(t.Context(), cfg)
				Must(t, err)
				Must(t, errors.Join(c.Exec(t.Context(), sql).Close(), c.Close(t.Context())))
			}
		})
	}
}
