package e2e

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
)

// iniKeys are lines of a pgbouncer.ini, and what shows their effect.
var iniKeys = []struct {
	name, ini string
	shows     func(t *testing.T, b *bouncer)
}{
	{"reserve", "default_pool_size=1\nreserve_pool_size=1\nreserve_pool_timeout=0.1", func(t *testing.T, b *bouncer) {
		b.holder()
		b.holder()
		b.order("SET query_wait_timeout=0.4")
		b.client().says(t, "E[08P01] EOF", query("SELECT 1"))
	}},
	{"limit of a server", "max_server_connections=1", func(t *testing.T, b *bouncer) {
		first := b.client()
		b.holder("database", "other", "user", appUser)
		b.logs("closing because: evicted")
		b.order("SET query_wait_timeout=0.1")
		first.says(t, "E[08P01] EOF", query("SELECT 1"))
	}},
	{"a storm starves no other database", "max_user_connections=1", func(t *testing.T, b *bouncer) {
		defer b.load(math.MaxInt)()
		await(t, "clients queue", func() bool { return strings.Count(b.order("SHOW CLIENTS"), "waiting") == 3 })
		b.client("database", "other").asks(t, "SELECT 1", "1")
	}},
	{"key and certificate", "", func(t *testing.T, b *bouncer) {
		pair := testcert.New(t).Issue("localhost", nil)
		same(t, "half a pair", b.order("SET server_tls_key_file='" + pair.Key + "'")[0], 'N')
		same(t, "the whole pair", b.order("SET server_tls_cert_file='"+pair.Cert+"'"), "C[SET] Z[I]")
		b.logs(`applied=.server_tls_cert_file server_tls_key_file`)
	}},
	{"rules for replication", "", func(t *testing.T, b *bouncer) {
		b.file("hba", "host all all all trust")
		b.order("SET auth_hba_file=hba; SET auth_type=hba")
		b.client("user", "postgres", "replication", "database")
		_, err := b.login("user", "postgres", "replication", "on")
		same(t, "all admits a physical client", err == nil, false)
	}},
	{"connect_query", "[databases]\napp = $PG user=postgres pool_size=1 timezone=Asia/Tokyo datestyle=German client_encoding=LATIN1 application_name=x " +
		"connect_query='SET work_mem=77; SET a.b=''c d''; SET ROLE client'\nother = $PG connect_query=nonsense", func(t *testing.T, b *bouncer) {
		for _, sql := range []string{"", "SET work_mem=88; SET a.b=e; SET ROLE app", "RESET ALL", "CREATE TEMP TABLE t()"} {
			c := b.client()
			_, err := c.query(sql)
			must(t, err)
			c.close()
			b.client().asks(t, "SELECT current_setting('work_mem') || current_setting('a.b') || current_user", "77kBc dclient")
		}
		p := b.client().Params
		same(t, "parameters", p["TimeZone"]+p["DateStyle"][:6]+p["client_encoding"]+p["application_name"], "Asia/TokyoGermanLATIN1x")
		b.client("database", "other").asks(t, "SELECT 1", "1")
		b.logs("WARNING .*connect_query")
	}},
	{"connect_query drops rights", "[databases]\napp = $PG user=postgres pool_mode=session connect_query='SET log_temp_files=77; SET ROLE client'", func(t *testing.T, b *bouncer) {
		for range 3 {
			c := b.holder()
			c.says(t, "C[RESET] Z[T]", query("RESET ROLE")) // as between two clients
			c.asks(t, "SELECT current_user", "client")
		}
	}},
	{"socket mode at a takeover", "", func(t *testing.T, b *bouncer) {
		group := os.Getgid()
		if os.Getuid() == 0 {
			group++ // root may give a file to any group
		}
		b.file("pgbouncer.ini", fmt.Sprint(plainINI, "unix_socket_mode=0700\nunix_socket_group=", group))
		b.start(nil, "-R")
		file, err := os.Stat(b.words.Replace("$DIR/.s.PGSQL.$PORT"))
		must(t, err)
		same(t, "mode", file.Mode().Perm(), 0o700)
		same(t, "group", int(file.Sys().(*syscall.Stat_t).Gid), group)
	}},
	{"check", "default_pool_size=1\nserver_check_delay=0\nserver_check_query=SELECT set_config('a.n', concat(current_setting('a.n', true), 'x'), false)", func(t *testing.T, b *bouncer) {
		c := b.client()
		await(t, "the check runs", func() bool { got, _ := c.query("SELECT current_setting('a.n', true) LIKE 'x%'"); return got == "t" })
		b.order("SET server_check_query='SELECT 1/0'")
		// A connection that is still busy with the end of the last transaction is known to be alive, and gets no check.
		await(t, "the client gets a new connection", func() bool {
			got, err := c.query("SELECT current_setting('a.n', true) IS NULL")
			must(t, err)
			return got == "t"
		})
		b.logs("server_check_query failed")
	}},
	{"reset always", "default_pool_size=1\nserver_reset_query_always=1\nserver_reset_query=RESET work_mem; SET a.r=ran", func(t *testing.T, b *bouncer) {
		c := b.client()
		c.says(t, "C[SET] Z[I]", query("SET work_mem=88"))
		c.asks(t, "SELECT current_setting('work_mem') || current_setting('a.r')", "88kBran")
	}},
	{"fast close", "pool_mode=session\nserver_fast_close=1", func(t *testing.T, b *bouncer) {
		c := b.holder()
		b.order("RECONNECT")
		must(t, c.hold(conversation{{script(query("COMMIT")), "C[COMMIT] Z[I]"}, {nil, "E[57P01] EOF"}}))
	}},
	{"hosts", "[databases]\napp = $PG host=/nowhere,127.0.0.1,localhost\nother = $PG host=/nowhere,127.0.0.1,localhost load_balance_hosts=disable", func(t *testing.T, b *bouncer) {
		for range 2 {
			b.holder()
			b.holder("database", "other")
		}
		b.logs(`(?s)app/client@localhost:\d+ new conn`)
		b.logs(`(?s)(other/client@127.0.0.1:\d+ new conn.*){2}`)
		await(t, "the name is watched", func() bool { return strings.Contains(b.order("SHOW DNS_HOSTS"), "localhost") })
	}},
	{"idle pools", "pool_idle_timeout=0.1\nserver_idle_timeout=0.1\nstats_period=1", func(t *testing.T, b *bouncer) {
		b.client().close()
		await(t, "the pool is gone", func() bool { return !strings.Contains(b.order("SHOW POOLS"), "D[app") })
		b.logs(`LOG stats: \d+ xacts/s, .* wait \d+ us`)
	}},
	{"logins", "application_name_add_host=1\nlogin_notify_message=hello\nlogfile=/dev/full\n[users]\nlimited = pool_size=1", func(t *testing.T, b *bouncer) {
		c := b.client("application_name", "x")
		c.asks(t, "SELECT current_setting('application_name')", "x - "+c.Socket.LocalAddr().String())
		for name, want := range map[string]string{anyUser: " N", "unknown": "E[28000]", "limited": "E[28000]"} {
			c, err := dial(b.place.addr)
			must(t, err)
			if got, err := c.startup(version30, "user", name, "database", "app"); !strings.Contains(got, want) {
				t.Error(name, got, err)
			}
			c.close()
		}
		c.says(t, "E[0A000] EOF", query("set session fencepost.target = standby"))
	}},
	{"round robin", "server_round_robin=1\ndefault_pool_size=2", func(t *testing.T, b *bouncer) {
		both := []*raw{b.holder(), b.holder()}
		for _, c := range both {
			c.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
		}
		first, err := both[0].query("SELECT pg_backend_pid()")
		must(t, err)
		both[0].asks(t, "SELECT pg_backend_pid() = "+first, "f")
	}},
	{"idle automatic databases", "autodb_idle_timeout=0.1\nserver_idle_timeout=0.1\n[databases]\n* = host=127.0.0.1 port=$PGPORT", func(t *testing.T, b *bouncer) {
		b.client().close()
		b.client("database", b.db).close()
		await(t, "the pool is gone", func() bool { return !strings.Contains(b.order("SHOW POOLS"), "D["+b.db) })
		same(t, "a listed database keeps its pool", strings.Contains(b.order("SHOW POOLS"), "D[app"), true)
	}},
	{"levels of the log", "log_connections=0\nlog_disconnections=0\nlog_pooler_errors=0", func(t *testing.T, b *bouncer) {
		b.client().says(t, "E[0A000] EOF", query("SET fencepost.target = standby"))
		b.client().says(t, "E[0A000] EOF", query("/* x */ SELECT 1; SET fencepost.target = standby"))
		b.order("RELOAD")
		b.logs("settings reloaded")
		for _, text := range []string{"login attempt", "closing because", "pooler error", "DEBUG"} {
			same(t, text, strings.Contains(b.log(), text), false)
		}
		b.start(nil, "-R", "--verbose")
		await(t, "debug lines", func() bool {
			return cancelKey(b.place.addr, 1, []byte("none")) == nil && strings.Contains(b.log(), "DEBUG")
		})
	}},
	{"ciphers and curves", "", func(t *testing.T, b *bouncer) {
		ca := testcert.New(t)
		pair := ca.Issue("localhost", nil)
		b.file("pgbouncer.ini", plainINI+"client_tls_sslmode=allow\nclient_tls_protocols=tlsv1.2\nclient_tls_ecdhcurve=secp384r1\n"+
			"client_tls_ciphers=ECDHE-ECDSA-AES256-GCM-SHA384\nclient_tls_key_file="+pair.Key+"\nclient_tls_cert_file="+pair.Cert)
		b.order("RELOAD")
		c, err := tls.Dial("tcp", b.place.addr, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost", NextProtos: []string{"postgresql"}})
		must(t, err)
		defer c.Close()
		same(t, "cipher", c.ConnectionState().CipherSuite, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384)
		same(t, "curve", c.ConnectionState().CurveID, tls.CurveP384)
	}},
	{"cancels after two takeovers", "", func(t *testing.T, b *bouncer) {
		b.hold()
		var old []*raw
		for i := range 2 {
			old = append(old, b.client())
			must(t, old[i].blocked("runs"))
			b.start(nil, "-R")
			b.logs(fmt.Sprintf("(?s)(has left the shared port.*){%d}", i+1))
		}
		for _, c := range old {
			must(t, c.cancel(b.place.addr))
			got, err := c.answers(1)
			check(t, "the statement", got, err, "E[57014] Z[I]")
		}
	}},
	{"SIGQUIT", "", func(t *testing.T, b *bouncer) {
		next := b.start(nil, "-R")
		b.logs("LOG stopped")
		c := b.holder()
		must(t, errors.Join(next.Process.Signal(syscall.SIGQUIT), c.hold(conversation{{nil, "E[57P01] EOF"}})))
	}},
	{"views", "", func(t *testing.T, b *bouncer) {
		b.holder()
		for view, want := range map[string]string{"CONFIG": "pgbouncer.ini|", "ACTIVE_SOCKETS": "D[S|client|app|"} {
			same(t, view, strings.Contains(b.order("SHOW "+view), want), true)
		}
		got, err := b.client("user", "ops", "database", "pgbouncer", "application_name", "pgmetrics").exchange(1, query("SHOW STATS"))
		must(t, err)
		same(t, "columns for pgmetrics", 1+strings.Count(got, "|")/strings.Count(got, "D["), 23)
	}},
	{"suspend", "", func(t *testing.T, b *bouncer) {
		c := b.holder()
		b.order("SUSPEND")
		must(t, c.send(query("COMMIT")))
		if m, err := c.Next(time.Now().Add(200 * time.Millisecond)); err == nil {
			t.Fatal("answered:", note(m))
		}
		b.order("RESUME")
		got, err := c.answers(1)
		check(t, "behind RESUME", got, err, "C[COMMIT] Z[I]")
	}},
	{"console", "", func(t *testing.T, b *bouncer) {
		b.client().asks(t, "SELECT 1"+strings.Repeat(" ", 20000), "1")
		cfg, err := pgx.ParseConfig("postgres://ops@" + b.place.addr + "/pgbouncer")
		must(t, err)
		notice := ""
		cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notice = n.Message }
		c, err := pgx.ConnectConfig(t.Context(), cfg) // it prepares, and asks for binary numbers
		must(t, err)
		defer c.Close(t.Context())
		for _, q := range [][3]string{{"SHOW STATS", "total_received", "20014"}, {"SHOW nonsense"}, {"SHOW POOLS", "cl_active", "1"}, {"SHOW LATENCY", "count", "1"}} {
			rows, _ := c.Query(t.Context(), q[0]) // the rows have the error
			row, err := pgx.CollectOneRow(rows, pgx.RowToMap)
			if got, _ := json.Marshal(row[q[1]]); (err != nil) != (q[1] == "") || err == nil && string(got) != q[2] {
				t.Error(q, row, err)
			}
		}
		b.file("pgbouncer.ini", plainINI+"listen_backlog=7")
		must(t, c.PgConn().ExecParams(t.Context(), "RELOAD", nil, nil, nil, nil).Read().Err)
		same(t, "notice", notice, "these changes need a restart: listen_backlog")
	}},
}

func TestKeysOfPgBouncer(t *testing.T) {
	t.Parallel()
	l := bareLab(t)
	for _, c := range iniKeys {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := layBouncer(t, l, plainINI+c.ini)
			b.start(nil)
			c.shows(t, b)
		})
	}
}

// Files in the styles of distributions, images and operators: each lets a client in by its password, and its owner into the console.
func TestStylesOfINI(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/styles.ini")
	must(t, err)
	l, ca := bareLab(t), testcert.New(t)
	pair := ca.Issue("localhost", nil)
	for _, ini := range strings.Split(string(text), ";;; ")[1:] {
		name, ini, _ := strings.Cut(ini, "\n")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := layBouncer(t, l, strings.NewReplacer("$CERT", pair.Cert, "$KEY", pair.Key, "$CA", ca.CA, "$GID", fmt.Sprint(os.Getgid())).Replace(ini)+
				"[pgbouncer]\nlisten_addr=127.0.0.1\nlisten_port=$PORT\nunix_socket_dir=$DIR")
			b.file("hba", "local pgbouncer pgbouncer peer\nhost all all 0.0.0.0/0 md5\n")
			b.file("more.ini", "\ufeff[databases]\r\n$DB\t=\t$PG\r\n")
			b.start(nil)
			for to, sql := range map[string]string{"host=127.0.0.1 user=app dbname=$DB": "SELECT 1", "host=$DIR user=pgbouncer dbname=pgbouncer": "SHOW POOLS"} {
				cfg, err := pgconn.ParseConfig(b.words.Replace(to + " port=$PORT"))
				must(t, err)
				cfg.Password = appPassword
				c, err := pgconn.ConnectConfig(t.Context(), cfg)
				must(t, err)
				must(t, errors.Join(c.Exec(t.Context(), sql).Close(), c.Close(t.Context())))
			}
		})
	}
}
