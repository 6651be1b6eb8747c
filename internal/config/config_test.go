package config

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/BurntSushi/toml"

	"fencepost/soak/rig/testcert"
)

// minimal is the least a file needs.
const minimal = `
[shards.main]
hosts = ["127.0.0.1:5432"]
[databases."*"]
shard = "main"
[users.app]
password = "s3cret"
`

func load(t *testing.T, text string) *Config {
	t.Helper()
	c, err := parse("f.toml", []byte(text), testSecrets{files: "from a file\n", vars: map[string]string{"SET": "from the environment", "EMPTY": ""}})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// TestMinimal: the smallest file works, for any database name, with the defaults.
func TestMinimal(t *testing.T) {
	c := load(t, minimal)
	if !reflect.DeepEqual(c.Fencepost, Default()) {
		t.Errorf("[fencepost] is %+v, want the defaults", c.Fencepost)
	}
	db, ok := c.Database("anything")
	if !ok || db.Name != "anything" || db.DBName != "anything" || db.Shard != "main" {
		t.Fatalf("database: %+v, %v", db, ok)
	}
	if want := []Host{{Addr: "127.0.0.1:5432", Role: RoleAuto}}; !slices.Equal(c.Shards["main"].Hosts, want) {
		t.Errorf("hosts %v", c.Shards["main"].Hosts)
	}
	want := PoolSettings{Mode: PoolTransaction, Size: 20, QueryWaitTimeout: 2 * time.Minute, ServerLifetime: time.Hour, Fence: FenceAuto}
	if got := c.PoolSettings(db, "nobody"); got != want {
		t.Errorf("pool settings %+v, want %+v", got, want)
	}
}

// TestDefaults: the defaults that others rely on, as numbers.
func TestDefaults(t *testing.T) {
	f := Default()
	want := Fencepost{
		ListenAddr: "127.0.0.1", ListenPort: 6432, ListenBacklog: 4096, ProxyProtocolNetworks: []string{}, UnixSocketDir: "/tmp", UnixSocketMode: 0o777,
		EventLoops: 1, EventLoop: LoopAuto, PoolMode: PoolTransaction, DefaultPoolSize: 20, MaxClientConn: 1000,
		FailoverEnabled: true, FailoverMaxReconnect: 2 * time.Minute, FailoverMaxRequest: 16384,
		QueryWaitTimeout: 120 * time.Second, ServerConnectTimeout: 15 * time.Second, ServerLoginRetry: 15 * time.Second,
		ServerIdleTimeout: 600 * time.Second, ServerLifetime: 3600 * time.Second, ServerResetQuery: "DISCARD ALL", MaxPreparedStatements: 200, MaxPreparedBytes: 256 << 20,
		SessionIsolation: IsolateAuto, CatalogInterval: 10 * time.Second, MaxCatalogBytes: 64 << 20, LastvalWait: 200 * time.Millisecond, Reads: ReadsPrimary, ReadsWait: 20 * time.Millisecond,
		ClientLoginTimeout: 60 * time.Second, CancelOnDisconnect: true, CancelAckTimeout: 5 * time.Second,
		IgnoreStartupParameters: []string{}, TrackExtraParameters: []string{"IntervalStyle"},
		AuthType: AuthSCRAM, AuthFileOldPasswords: true, AuthQuery: f.AuthQuery, SCRAMIterations: 4096, AdminUsers: []string{}, StatsUsers: []string{}, AdminHTTP: "127.0.0.1:6433", StatsPeriod: time.Minute, MetricsMaxPools: 200, TrackQueries: true, TraceWait: 100 * time.Millisecond,
		Sigterm: SigtermDrain, LogLevel: LogInfo, LogFormat: LogAuto,
		LogConnections: true, LogDisconnections: true, LogPoolerErrors: true, TCPKeepalive: true,
		TCPKeepIdle: 30 * time.Second, TCPKeepIntvl: 10 * time.Second, TCPKeepCnt: 6,
		ClientTLSMoreCerts: []string{}, ClientTLSProtocols: "secure", ClientTLSCiphers: "default", ClientTLSCurve: "auto",
		ServerTLSMode: "prefer", ServerChannelBinding: BindingPrefer, ServerTLSProtocols: "secure", ServerTLSCiphers: "default",
		ReservePoolTimeout: 5 * time.Second, MaxPacketSize: 1<<31 - 1, AutodbIdleTimeout: time.Hour, ServerCheckIdle: true, ServerCheckDelay: 30 * time.Second, DNSMaxTTL: 15 * time.Second,
		SyslogIdent: "fencepost", SyslogFacility: "daemon",
	}
	if !reflect.DeepEqual(f, want) {
		t.Errorf("got  %+v\nwant %+v", f, want)
	}
}

// TestEverySetting: a value other than the default reaches its field, for every key of every section.
func TestEverySetting(t *testing.T) {
	text := func(settings []setting, values map[string]string) string {
		var b strings.Builder
		for _, s := range settings {
			value, ok := values[s.key]
			if !ok {
				t.Errorf("no value for %s in this test", s.key)
			}
			fmt.Fprintf(&b, "%s = %s\n", s.key, value)
		}
		return b.String()
	}
	ca := testcert.New(t)
	pair, another := ca.Issue("proxy", nil), ca.Issue("another", nil)
	crl := ca.Revoke(time.Now().AddDate(1, 0, 0))
	fencepost := map[string]string{
		"listen_addr": `"::1, 10.0.0.1"`, "listen_port": "5433", "listen_backlog": "7", "proxy_protocol_networks": `["::1"]`, "unix_socket_dir": `"@x"`, "unix_socket_mode": `"0700"`,
		"so_reuseport": "true", "pidfile": `"/p"`, "user": `"nobody"`, "logfile": `"/l"`, "peer_id": "3", "event_loops": "2", "event_loop": `"portable"`, "pool_mode": `"session"`,
		"default_pool_size": "9", "min_pool_size": "2", "max_client_conn": "8", "max_db_connections": "6", "max_db_client_connections": "31", "max_user_client_connections": "32", "server_round_robin": "true",
		"failover_enabled": "false", "failover_max_reconnect": `"41s"`, "failover_replay_session_state": "true", "failover_replay_transactions": "true", "resolve_commits": "true",
		"failover_max_request": "42", "failover_replay_functions": `["a.b"]`,
		"query_wait_timeout": `"1s"`, "query_timeout": `"21s"`, "query_wait_notify": `"25s"`, "idle_transaction_timeout": `"22s"`, "transaction_timeout": `"23s"`, "client_idle_timeout": `"24s"`, "server_connect_timeout": `"2s"`, "server_login_retry": `"3s"`, "server_idle_timeout": `"4s"`,
		"server_lifetime": `"5s"`, "server_reset_query": `""`, "max_prepared_statements": "17", "max_prepared_bytes": "1700", "prepare_unnamed": "true", "defer_begin": "true", "session_isolation": `"always"`, "catalog_interval": `"18s"`, "max_catalog_bytes": "4321", "lastval_wait": `"19ms"`, "reads": `"fresh"`, "reads_wait": `"61ms"`, "client_login_timeout": `"6s"`, "cancel_on_disconnect": "false", "cancel_ack_timeout": `"7s"`,
		"ignore_startup_parameters": `["options"]`, "track_extra_parameters": `["search_path"]`, "auth_type": `"md5"`, "auth_file": `"/u"`, "auth_file_old_passwords": "false", "auth_hba_file": `"/h"`, "auth_ident_file": `"/i"`, "auth_ldap_options": `"x"`,
		"auth_user": `"au"`, "auth_query": `"q $1"`, "auth_dbname": `"app"`, "scram_iterations": "99",
		"admin_users": `["ops"]`, "stats_users": `["ops"]`, "admin_http": `""`, "stats_period": `"8s"`, "sigterm": `"wait_for_clients"`,
		"admin_http_password": `"hp"`, "admin_http_cert": "true", "metrics_max_pools": "61", "trace_endpoint": `"http://t"`, "trace_wait": `"62s"`,
		"drain_grace": `"16s"`, "drain_linger": `"150s"`, "drain_close_port": "true", "drain_timeout": `"9s"`, "log_level": `"debug"`, "log_format": `"console"`, "log_wait": "true", "track_queries": "false", "log_connections": "false", "log_disconnections": "false",
		"log_pooler_errors": "false", "tcp_keepalive": "false", "tcp_keepidle": `"10s"`, "tcp_keepintvl": `"11s"`, "tcp_keepcnt": "12",
		"tcp_user_timeout": `"13ms"`, "client_tls_sslmode": `"verify-ca"`, "client_tls_key_file": strconv.Quote(pair.Key),
		"client_tls_cert_file": strconv.Quote(pair.Cert), "client_tls_ca_file": strconv.Quote(ca.CA), "client_tls_more_certs": fmt.Sprintf("[%q]", another.Cert),
		"client_tls_crl_file": strconv.Quote(crl), "server_tls_crl_file": strconv.Quote(crl), "client_tls_protocols": `"tlsv1.3"`,
		"client_tls_ciphers": `"ECDHE-RSA-AES128-GCM-SHA256"`, "client_tls_ecdhcurve": `"X25519"`,
		"server_tls_sslmode": `"verify-ca"`, "server_tls_ca_file": strconv.Quote(ca.CA), "server_tls_key_file": strconv.Quote(pair.Key),
		"server_tls_cert_file": strconv.Quote(pair.Cert), "server_channel_binding": `"disable"`, "server_tls_protocols": `"tlsv1.2"`, "server_tls_ciphers": `"secure"`,
		"quick_pool_size": "40", "reserve_pool_size": "41", "reserve_pool_timeout": `"42ns"`, "max_user_connections": "43", "max_server_connections": "44", "max_packet_size": "45",
		"autodb_idle_timeout": `"46ns"`, "pool_idle_timeout": `"47ns"`, "server_check_query": `"c"`, "server_check_idle": "false", "server_check_delay": `"48ns"`, "server_reset_query_always": "true",
		"server_fast_close": "true", "dns_max_ttl": `"49ns"`, "like_pgbouncer": "true", "trust_listed_only": "true", "application_name_add_host": "true",
		"disable_pqexec": "true", "login_notify_message": `"hi"`, "log_stats": "true", "syslog": "true", "syslog_ident": `"i"`, "syslog_facility": `"local3"`,
		"unix_socket_group": `"g"`, "tcp_defer_accept": "true", "tcp_socket_buffer": "50",
	}
	database := map[string]string{
		"shard": `"main"`, "hosts": `["h"]`, "dbname": `"d"`, "user": `"u"`, "password": `"p"`, "auth_user": `"a"`, "auth_query": `"$1"`, "auth_dbname": `"h"`, "target": `"standby"`, "fence": `"off"`, "pin": `"refuse"`, "session_isolation": `"auto"`, "reads": `"lagging"`, "reads_wait": `"62ms"`, "pool_mode": `"statement"`, "pool_size": "4",
		"failover_enabled": "false", "failover_max_reconnect": `"41s"`, "failover_replay_session_state": "true", "failover_replay_transactions": "true", "resolve_commits": "true",
		"min_pool_size": "1", "max_db_connections": "0", "max_db_client_connections": "33", "query_wait_timeout": `"0s"`, "server_lifetime": `"14s"`,
		"quick_pool_size": "50", "reserve_pool_size": "51", "load_balance_hosts": `"disable"`, "connect_query": `"q"`, "client_encoding": `"e"`, "datestyle": `"d"`, "timezone": `"z"`, "application_name": `"n"`,
	}
	user := map[string]string{"failover_enabled": "false", "failover_max_reconnect": `"41s"`, "failover_replay_session_state": "true", "failover_replay_transactions": "true", "resolve_commits": "true",
		"password": `"p"`, "password_command": `["t", "x", "x"]`, "reads": `"primary"`, "reads_wait": `"63ms"`, "pool_mode": `"session"`, "pool_size": "3", "max_user_client_connections": "34", "query_wait_timeout": `"15s"`, "query_timeout": `"31s"`, "idle_transaction_timeout": `"32s"`, "transaction_timeout": `"33s"`, "client_idle_timeout": `"34s"`, "quick_pool_size": "54", "reserve_pool_size": "52", "max_user_connections": "53"}
	other := slices.DeleteFunc(slices.Clone(databaseSettings), func(s setting) bool { return s.key == "hosts" })
	c := load(t, "[fencepost]\n"+text(fencepostSettings, fencepost)+shards+
		"[databases.app]\n"+text(other, database)+"[databases.h]\nhosts = ["+`"h"`+"]\n[users.app]\n"+text(userSettings, user))
	wantFencepost := Fencepost{
		"::1, 10.0.0.1", 5433, 7, []string{"::1"}, "@x", 0o700, true, "/p", "nobody", 3, 2, LoopPortable, PoolSession, 9, 2, 8, 6, 31, 32, true,
		false, 41 * time.Second, 42, []string{"a.b"}, true, true, true,
		time.Second, 25 * time.Second, 2 * time.Second, 3 * time.Second, 4 * time.Second, 5 * time.Second, "", 17, 1700, true, true, IsolateAlways, 18 * time.Second, 4321, 19 * time.Millisecond, ReadsFresh, 61 * time.Millisecond, 6 * time.Second, 21 * time.Second, 22 * time.Second, 23 * time.Second, 24 * time.Second, false, 7 * time.Second,
		[]string{"options"}, []string{"search_path"}, AuthMD5, "/u", false, "/h", "/i", "x", "au", "q $1", "app", 99, []string{"ops"}, []string{"ops"}, "", 8 * time.Second, NewSecret("hp"), true, 61, false, "http://t", 62 * time.Second,
		SigtermWaitForClients, 16 * time.Second, 150 * time.Second, true, 9 * time.Second, LogDebug, "/l", LogConsole, false, false, false, false, 10 * time.Second, 11 * time.Second, 12,
		13 * time.Millisecond, "verify-ca", pair.Key, pair.Cert, []string{another.Cert}, ca.CA, crl, "tlsv1.3", "ECDHE-RSA-AES128-GCM-SHA256", "X25519",
		"verify-ca", ca.CA, crl, pair.Key, pair.Cert, BindingDisable, "tlsv1.2", "secure",
		40, 41, 42, 43, 44, 45, 46, 47, "c", false, 48, true, true, 49, true, true, true, true, "hi", true, true, true, "i", "local3", "g", true, 50,
	}
	if !reflect.DeepEqual(c.Fencepost, wantFencepost) {
		t.Errorf("got  %+v\nwant %+v", c.Fencepost, wantFencepost)
	}
	wantDatabase := Database{"app", "main", nil, "d", "u", NewSecret("p"), "a", "$1", "h", TargetStandby, FenceOff, PoolStatement, PinRefuse, IsolateAuto, ReadsLagging, Some(62 * time.Millisecond), Some(4), Some(1), Some(0), Some(33),
		Some(time.Duration(0)), Some(false), Some(41 * time.Second), Some(true), Some(true), Some(true), Some(14 * time.Second), Some(50), Some(51), HostsSticky, "q", "e", "d", "z", "n"}
	if !reflect.DeepEqual(*c.Databases["app"], wantDatabase) {
		t.Errorf("got  %+v\nwant %+v", *c.Databases["app"], wantDatabase)
	}
	wantUser := User{"app", NewSecret("p"), Command{"t", "x", "x"}, PoolSession, ReadsPrimary, Some(63 * time.Millisecond), Some(3), Some(34), Some(15 * time.Second), Some(31 * time.Second), Some(32 * time.Second), Some(33 * time.Second), Some(false), Some(41 * time.Second), Some(true), Some(true), Some(true), Some(34 * time.Second), Some(54), Some(52), Some(53), false}
	if !reflect.DeepEqual(*c.Users["app"], wantUser) {
		t.Errorf("got  %+v\nwant %+v", *c.Users["app"], wantUser)
	}
	for _, row := range c.Rows() {
		if row.Value == row.Default {
			t.Errorf("%s has its default in this test", row.Key)
		}
	}
}

// TestPoolSettings: user before database before [fencepost]; what is set to zero is set.
func TestPoolSettings(t *testing.T) {
	c := load(t, `
[fencepost]
pool_mode = "transaction"
default_pool_size = 20
min_pool_size = 3
max_db_connections = 50
query_wait_timeout = "100s"
quick_pool_size = 2
[shards.main]
hosts = ["h"]
[databases.plain]
shard = "main"
[databases.own]
shard = "main"
pool_mode = "session"
pool_size = 10
quick_pool_size = 3
min_pool_size = 8
max_db_connections = 0
query_wait_timeout = "0s"
server_lifetime = "0s"
[users.plain]
password = "p"
[users.own]
password = "p"
pool_mode = "statement"
pool_size = 5
query_wait_timeout = "7s"
`)
	for _, test := range []struct {
		db, user string
		want     PoolSettings
	}{
		{"plain", "plain", PoolSettings{PoolTransaction, 20, 3, 50, 100 * time.Second, time.Hour, FenceAuto, 0, 2, 0}},
		{"plain", "unlisted", PoolSettings{PoolTransaction, 20, 3, 50, 100 * time.Second, time.Hour, FenceAuto, 0, 2, 0}},
		{"own", "plain", PoolSettings{PoolSession, 10, 8, 0, 0, 0, FenceAlways, 0, 0, 0}}, // session mode has no quick_pool_size
		{"plain", "own", PoolSettings{PoolStatement, 5, 3, 50, 7 * time.Second, time.Hour, FenceAuto, 0, 2, 0}},
		{"own", "own", PoolSettings{PoolStatement, 5, 5, 0, 7 * time.Second, 0, FenceAuto, 0, 3, 0}}, // MinSize is never more than Size
	} {
		db, _ := c.Database(test.db)
		if got := c.PoolSettings(db, test.user); got != test.want {
			t.Errorf("database %s, user %s: %+v, want %+v", test.db, test.user, got, test.want)
		}
	}
}

func TestDatabase(t *testing.T) {
	listed := load(t, shards+databases+"[databases.named]\nshard = \"main\"\ndbname = \"real\"\n"+users)
	wild := load(t, minimal+"[databases.listed]\nshard = \"main\"\npool_size = 4\n")
	fixed := load(t, shards+"[databases.\"*\"]\nshard = \"main\"\ndbname = \"one\"\n"+users)
	for _, test := range []struct {
		c            *Config
		name, dbname string
	}{
		{listed, "app", "app"}, {listed, "named", "real"}, {listed, "other", ""}, {listed, "*", ""}, {listed, "", ""},
		{wild, "x", "x"}, {wild, "*", "*"}, {wild, "", ""}, {wild, "fencepost", ""}, {wild, "pgbouncer", ""},
		{wild, strings.Repeat("n", 63), strings.Repeat("n", 63)}, {wild, strings.Repeat("n", 64), ""}, {wild, "a\nb", ""},
		{wild, "listed", "listed"}, {fixed, "x", "one"},
	} {
		db, ok := test.c.Database(test.name)
		switch {
		case ok != (test.dbname != ""):
			t.Errorf("%q: found %v", test.name, ok)
		case ok && (db.Name != test.name || db.DBName != test.dbname):
			t.Errorf("%q: %q, dbname %q, want %q", test.name, db.Name, db.DBName, test.dbname)
		}
	}
	if db, _ := wild.Database("listed"); db.PoolSize != Some(4) || db != wild.Databases["listed"] {
		t.Errorf("a listed database is not its own section: %+v", db)
	}
	if wild.Databases["*"].DBName != "" || wild.Databases["*"].Name != "*" {
		t.Errorf("the section was changed: %+v", wild.Databases["*"])
	}
}

// TestSharedHosts: equal lists of hosts in databases are one shard, apart from the named ones.
func TestSharedHosts(t *testing.T) {
	c := load(t, "[shards.main]\nhosts = [\"h\"]\n[databases.a]\nhosts = [\"h\"]\n[databases.b]\nhosts = [\"h:5432\"]\n"+
		"[databases.c]\nhosts = [{ addr = \"i\", role = \"any\" }]\n[databases.d]\nshard = \"main\"\n"+users)
	var got []string
	for _, name := range []string{"a", "b", "c", "d"} {
		got = append(got, c.Databases[name].Shard)
	}
	if want := []string{"h:5432", "h:5432", "i:5432 any", "main"}; !slices.Equal(got, want) {
		t.Errorf("shards %q, want %q", got, want)
	}
	if want := []string{"h:5432", "i:5432 any", "main"}; !slices.Equal(sortedKeys(c.Shards), want) {
		t.Errorf("shards %q, want %q", sortedKeys(c.Shards), want)
	}
	if s := c.Shards["i:5432 any"]; s.Name != "i:5432 any" || !slices.Equal(s.Hosts, []Host{{Addr: "i:5432", Role: RoleAny}}) {
		t.Errorf("shard %+v", s)
	}
}

func TestHosts(t *testing.T) {
	for _, test := range []struct{ written, addr, host, network, endpoint string }{
		{"h", "h:5432", "h", "tcp", "h:5432"},
		{"db-1.example.com:5433", "db-1.example.com:5433", "db-1.example.com", "tcp", "db-1.example.com:5433"},
		{"10.0.0.1", "10.0.0.1:5432", "10.0.0.1", "tcp", "10.0.0.1:5432"},
		{"::1", "[::1]:5432", "::1", "tcp", "[::1]:5432"},
		{"[::1]", "[::1]:5432", "::1", "tcp", "[::1]:5432"},
		{"[fe80::1%eth0]:1", "[fe80::1%eth0]:1", "fe80::1%eth0", "tcp", "[fe80::1%eth0]:1"},
		{"/run/postgresql", "/run/postgresql:5432", "/run/postgresql", "unix", "/run/postgresql/.s.PGSQL.5432"},
		{"/run/a:b:5433", "/run/a:b:5433", "/run/a:b", "unix", "/run/a:b/.s.PGSQL.5433"},
	} {
		addr, ok := parseAddr(test.written)
		if !ok || addr != test.addr {
			t.Errorf("%q: %q, %v, want %q", test.written, addr, ok, test.addr)
		}
		h := Host{Addr: addr}
		host, port := h.HostPort()
		network, endpoint := h.DialAddress()
		if host != test.host || network != test.network || endpoint != test.endpoint || !strings.HasSuffix(addr, fmt.Sprintf(":%d", port)) {
			t.Errorf("%q: host %q port %d, %s %q", test.written, host, port, network, endpoint)
		}
	}
	for _, bad := range []string{"", ":", ":5432", "h:", "h:0", "h:65536", "h:x", "h:-1", "a b", "[::1", "[::1]x", "[]:1", "a:b:1", "*", "h/x", "u@h", "-h", "/x:y:", "/" + strings.Repeat("d", 93)} {
		if addr, ok := parseAddr(bad); ok {
			t.Errorf("%q is taken as %q", bad, addr)
		}
	}
	if host, port := (Host{Addr: "made-by-hand"}).HostPort(); host != "made-by-hand" || port != 5432 {
		t.Errorf("without a port: %q %d", host, port)
	}
}

func TestListen(t *testing.T) {
	for _, test := range []struct {
		addr, dir, socket string
		want              []string
	}{
		{"*", "/tmp", "/tmp/.s.PGSQL.6432", []string{":6432"}},
		{"", "@x", "@x/.s.PGSQL.6432", nil},
		{"127.0.0.1, ::1,localhost", "", "", []string{"127.0.0.1:6432", "[::1]:6432", "localhost:6432"}},
	} {
		f := Default()
		f.ListenAddr, f.UnixSocketDir = test.addr, test.dir
		if got := f.ListenAddresses(); !slices.Equal(got, test.want) || f.UnixSocket() != test.socket {
			t.Errorf("%q %q: %q %q", test.addr, test.dir, got, f.UnixSocket())
		}
	}
}

func TestServerLogin(t *testing.T) {
	md5 := "md5" + strings.Repeat("0", 32)
	verifier := "SCRAM-SHA-256$4096:c2FsdA==$" + strings.Repeat("A", 43) + "=:" + strings.Repeat("A", 43) + "="
	c := load(t, "[fencepost]\nauth_type = \"md5\"\n"+shards+databases+
		"[databases.forced]\nshard = \"main\"\nuser = \"owner\"\npassword = \"op\"\n"+
		"[databases.listed]\nshard = \"main\"\nuser = \"app\"\n[databases.hashed]\nshard = \"main\"\nuser = \"hash\"\n"+
		users+"[users.hash]\npassword = \""+md5+"\"\n[users.scram]\npassword = \""+verifier+"\"\n")
	for _, test := range []struct{ db, client, user, password string }{
		{"app", "app", "app", "s3cret"}, {"app", "hash", "hash", md5}, {"app", "scram", "scram", ""}, {"app", "unknown", "unknown", ""},
		{"forced", "app", "owner", "op"}, {"listed", "hash", "app", "s3cret"}, {"hashed", "app", "hash", md5},
	} {
		db, _ := c.Database(test.db)
		if user, password := c.ServerLogin(db, test.client); user != test.user || password.Reveal() != test.password {
			t.Errorf("%s for %s: %q %q", test.db, test.client, user, password.Reveal())
		}
	}
}

// TestSecrets: where secrets come from, and what is said when they do not come.
func TestSecrets(t *testing.T) {
	scramOf := func(salt string) string {
		key := strings.Repeat("k", 43) + "="
		return "SCRAM-SHA-256$4096:" + salt + "$" + key + ":" + key
	}
	for written, want := range map[string][2]string{`["new", "file:/x"]`: {"new", "from a file"}, `["same", "same"]`: {"same", ""}, `["new"]`: {"new", ""}} {
		c := load(t, shards+databases+"[users.app]\npassword = "+written+"\n")
		if p := c.Users["app"].Password; p.Reveal() != want[0] || p.Old() != want[1] {
			t.Errorf("%s: %q, %q", written, p.Reveal(), p.Old())
		}
	}
	for written, want := range map[string]string{
		"plain": "plain", "file:/x": "from a file", "env:SET": "from the environment",
		"md5x": "md5x", "filed": "filed", " env:SET": " env:SET",
	} {
		c := load(t, shards+databases+"[users.app]\npassword = \""+written+"\"\n")
		if got := c.Users["app"].Password.Reveal(); got != want {
			t.Errorf("%q: %q, want %q", written, got, want)
		}
	}
	head := shards + databases + "[users.app]\npassword = "
	for value, rule := range map[string]string{
		`"env:NOT_SET"`: `the environment variable "NOT_SET" is not set`,
		`"env:EMPTY"`:   `the environment variable "EMPTY" is empty`,
		`"env:"`:        `must name an environment variable after env:`,
		`""`:            `must not be empty; leave it out for none`,
		`12345`:         `must be a string in quotes, or a list of two while it is being changed: the new one and the old one`,
		`[12345]`:       `must be a string in quotes, or a list of two while it is being changed: the new one and the old one`,
		`["a", 1]`:      `must be a list of strings`,
		`["a", ""]`:     `must not be empty; leave it out for none`,
		`["a", "md50123456789abcdef0123456789abcdef"]`:     `must be two secrets of one kind: passwords, md5 hashes or SCRAM verifiers`,
		`["` + scramOf("a") + `", "` + scramOf("b") + `"]`: `must be two SCRAM verifiers with the same salt and iterations: make the new one with fencepost verifier`,
		`"a\u0000b"`: `must not contain a zero byte`,
	} {
		check(t, head+value+"\n", "f.toml:6: users.app.password: "+rule)
	}
	dir := t.TempDir()
	for written, want := range map[string]string{
		"file:none": `f.toml:6: users.app.password: the file "none" cannot be read: no such file or directory`,
		"file:":     `f.toml:6: users.app.password: the file "" cannot be read: is a directory`,
	} {
		if _, err := parse("f.toml", []byte(head+`"`+written+`"`), osSecrets{dir: dir}); err == nil || err.Error() != want {
			t.Errorf("%s: %v\nwant %s", written, err, want)
		}
	}
	if _, err := parse("f.toml", []byte(head+`"file:x"`), testSecrets{files: "\r\n"}); err == nil || !strings.HasSuffix(err.Error(), `the file "x" is empty`) {
		t.Errorf("empty file: %v", err)
	}
}

// TestSecretsHidden: no way of printing a loaded Config shows a secret, and no message about a wrong file does.
func TestSecretsHidden(t *testing.T) {
	c := load(t, shards+"monitor_user = \"m\"\nmonitor_password = \"hunter2\"\n"+
		"[databases.app]\nshard = \"main\"\nuser = \"u\"\npassword = \"hunter2\"\n[users.app]\npassword = \"hunter2\"\n")
	asJSON, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	u, db, shard := *c.Users["app"], *c.Databases["app"], *c.Shards["main"]
	printed := []string{string(asJSON), u.Password.String(), fmt.Sprint(c.Rows())}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
		printed = append(printed, fmt.Sprintf(verb, u), fmt.Sprintf(verb, db), fmt.Sprintf(verb, shard), fmt.Sprintf(verb, u.Password), fmt.Sprintf(verb, &u.Password), fmt.Sprintf(verb, *c))
	}
	for _, bad := range []string{
		"[users]\napp = \"hunter2\"\n", "users = \"hunter2\"\n", "[users.app]\npasword = \"hunter2\"\n", "[users.app]\npassword = [\"hunter2\", 1]\n",
		"[users.app]\npassword = { x = \"hunter2\" }\n", "[users.app]\npassword = hunter2\n", "[users.app]\npassword = \"hunter2\n",
		"[users.app]\npassword = 'hunter2\n\n[x]", "[users.app]\npassword = \"hunter2\"x\n", "[users.app]\npassword =\nhunter2\n",
		"[databases.app]\nshard = \"postgres://u:hunter2@h/d\"\n", "[databases.app]\nshard = \"host=h password=hunter2\"\n",
		"[databases.app]\nhosts = [\"postgres://u:hunter2@h/d\"]\n", "[databases]\napp = \"host=h password=hunter2\"\n",
		"[databases.app]\npassword = \"hunter2\"\n", "[databases.app]\nuser = \"u\"\npassword = \"SCRAM-SHA-256$hunter2\"\n",
		"[shards.main]\nmonitor_password = \"hunter2\"\n", "[shards.main]\nmonitor_pasword = \"hunter2\"\n",
		"[shards.main]\nhosts = [\"a\", \"postgres://u:hunter2@h/d\"]\n", "[shards.main]\nhosts = [{ addr = \"a\", role = \"hunter2\" }]\n",
		"[shards.main]\nmonitor_user = \"m\"\nmonitor_password = \"SCRAM-SHA-256$hunter2\"\n",
		"[fencepost]\nadmin_http = \"http://ops:hunter2@h\"\n", "[users.app]\npassword = \"hunter2\\z\"\n",
	} {
		_, err := parse("f.toml", []byte(bad), testSecrets{})
		if err == nil {
			t.Errorf("no problem in %q", bad)
			continue
		}
		printed = append(printed, err.Error())
	}
	for line := 1; line <= 3; line++ { // wherever near the key the library finds the fault
		p := syntaxProblem([]byte("password =\nhunter2\n"), toml.ParseError{Message: "found hunter2", Position: toml.Position{Line: line}})
		printed = append(printed, p.Rule)
	}
	if n := strings.Count(string(asJSON), "(hidden)"); n != 3 {
		t.Errorf("JSON shows that a secret is set %d times, want 3: %s", n, asJSON)
	}
	if text := fmt.Sprintf("%+v", u); !strings.Contains(text, "Password:(hidden)") {
		t.Errorf("not shown that a secret is set: %s", text)
	}
	for _, text := range printed {
		if strings.Contains(text, "hunter2") || strings.Contains(text, "68756e74657232") {
			t.Errorf("shows a secret: %s", text)
		}
	}
	if u.Password.String() != "(hidden)" || (Secret{}).String() != "" || !u.Password.IsSet() || (Secret{}).IsSet() {
		t.Error("whether a secret is set does not show")
	}
}

func TestRows(t *testing.T) {
	rows := load(t, "[fencepost]\nadmin_users = [\"ops\", \"b\"]\nserver_lifetime = \"90m\"\n"+minimal+"[users.b]\npassword = \"p\"\n").Rows()
	if len(rows) != len(fencepostSettings) || !slices.IsSortedFunc(rows, func(a, b Row) int { return strings.Compare(a.Key, b.Key) }) {
		t.Fatalf("%d rows, or not sorted", len(rows))
	}
	for _, want := range []Row{
		{"admin_users", "ops,b", "", true}, {"server_lifetime", "1h30m", "1h", true}, {"listen_port", "6432", "6432", false},
		{"unix_socket_mode", "0777", "0777", false}, {"so_reuseport", "false", "false", false}, {"drain_timeout", "0s", "0s", true},
		{"pool_mode", "transaction", "transaction", true}, {"query_wait_timeout", "2m", "2m", true},
	} {
		if !slices.Contains(rows, want) {
			t.Errorf("no row %+v", want)
		}
	}
}

func TestFormatDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", time.Second: "1s", 10 * time.Second: "10s", 100 * time.Millisecond: "100ms", time.Minute: "1m", 10 * time.Minute: "10m",
		time.Hour: "1h", 90 * time.Minute: "1h30m", 20 * time.Hour: "20h", time.Hour + time.Second: "1h0m1s", 1500 * time.Millisecond: "1.5s",
	} {
		if got := formatDuration(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
}

// TestReload: what a reload reports and what is in force afterwards.
func TestReload(t *testing.T) {
	from := load(t, "[fencepost]\nlisten_port = 7000\npool_mode = \"session\"\n"+shards+
		databases+"[databases.gone]\nshard = \"main\"\n[databases.inline]\nhosts = [\"h\"]\n"+users+"[users.gone]\npassword = \"p\"\n")
	to := load(t, "[fencepost]\nlisten_port = 7001\nlog_format = \"console\"\nadmin_users = [\"ops\"]\n"+
		"[shards.main]\nhosts = [\"other\"]\n[shards.\"n.1\"]\nhosts = [\"n\"]\n"+
		databases+"pool_size = 3\nuser = \"u\"\n[databases.inline]\nhosts = [\"i\"]\n[databases.\"new one\"]\nshard = \"main\"\n[users.app]\npassword = \"changed\"\n")
	applied, restart := Changes(from, to)
	wantApplied := []string{"admin_users", `databases."new one"`, "databases.app.pool_size", "databases.app.user", "databases.gone",
		"databases.inline.hosts", "pool_mode", `shards."n.1"`, "shards.main.hosts", "users.app.password", "users.gone"}
	if !slices.Equal(applied, wantApplied) {
		t.Errorf("applied %q\nwant    %q", applied, wantApplied)
	}
	if want := []string{"listen_port", "log_format"}; !slices.Equal(restart, want) {
		t.Errorf("restart %q, want %q", restart, want)
	}
	if applied, restart := Changes(from, from); len(applied)+len(restart) != 0 {
		t.Errorf("nothing changed, but %q %q", applied, restart)
	}
	next := Reloaded(from, to)
	if next.Fencepost.ListenPort != 7000 || next.Fencepost.LogFormat != LogAuto || next.Fencepost.PoolMode != PoolTransaction ||
		next.Users["app"].Password.Reveal() != "changed" || to.Fencepost.ListenPort != 7001 {
		t.Errorf("in force after the reload: %+v", next.Fencepost)
	}
	if applied, restart := Changes(next, to); len(applied) != 0 || !slices.Equal(restart, []string{"listen_port", "log_format"}) {
		t.Errorf("after the reload still %q %q", applied, restart)
	}
}

// Some returns an Optional that is set to v.
func Some[T comparable](v T) Optional[T] { return Optional[T]{Value: v, Set: true} }
