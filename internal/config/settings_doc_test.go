package config

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pgbouncerDefaults are PgBouncer's defaults (1.25) of the settings we share, as SHOW CONFIG here would write them.
var pgbouncerDefaults = map[string]string{
	"listen_addr": "", "listen_port": "6432", "listen_backlog": "128", "unix_socket_dir": "/tmp", "unix_socket_mode": "0777",
	"so_reuseport": "false", "pidfile": "", "user": "", "logfile": "", "peer_id": "0", "pool_mode": "session", "default_pool_size": "20", "min_pool_size": "0",
	"max_client_conn": "100", "max_db_connections": "0", "max_db_client_connections": "0", "max_user_client_connections": "0", "server_round_robin": "false", "query_wait_timeout": "2m", "query_timeout": "0s", "query_wait_notify": "5s", "idle_transaction_timeout": "0s", "transaction_timeout": "0s", "client_idle_timeout": "0s",
	"server_connect_timeout": "15s", "server_login_retry": "15s", "server_idle_timeout": "10m", "server_lifetime": "1h",
	"server_reset_query": "DISCARD ALL", "max_prepared_statements": "200", "client_login_timeout": "1m", "ignore_startup_parameters": "",
	"track_extra_parameters": "IntervalStyle", "auth_type": "md5", "auth_file": "", "auth_hba_file": "", "auth_ident_file": "", "auth_ldap_options": "", "auth_user": "", "auth_query": Default().AuthQuery, "auth_dbname": "", "admin_users": "", "stats_users": "", "stats_period": "1m",
	"log_connections": "true", "log_disconnections": "true", "log_pooler_errors": "true", "tcp_keepalive": "true",
	"tcp_keepidle": "0s", "tcp_keepintvl": "0s", "tcp_keepcnt": "0", "tcp_user_timeout": "0s",
	"client_tls_sslmode": "disable", "client_tls_key_file": "", "client_tls_cert_file": "", "client_tls_ca_file": "",
	"client_tls_protocols": "secure", "client_tls_ciphers": "default", "client_tls_ecdhcurve": "auto",
	"server_tls_sslmode": "prefer", "server_tls_ca_file": "", "server_tls_key_file": "", "server_tls_cert_file": "", "server_tls_protocols": "secure",
	"server_tls_ciphers": "default", "scram_iterations": "4096",
	"reserve_pool_size": "0", "reserve_pool_timeout": "5s", "max_user_connections": "0", "max_packet_size": "2147483647", "autodb_idle_timeout": "1h",
	"pool_idle_timeout": "0s", "server_check_query": "<empty>", "server_check_delay": "30s", "server_reset_query_always": "false", "server_fast_close": "false",
	"dns_max_ttl": "15s", "application_name_add_host": "false", "disable_pqexec": "false", "login_notify_message": "", "log_stats": "true", "syslog": "false",
	"syslog_ident": "pgbouncer", "syslog_facility": "daemon", "unix_socket_group": "", "tcp_defer_accept": "true", "tcp_socket_buffer": "0",
}

// ownSettings are those PgBouncer has not.
var ownSettings = []string{"admin_http", "cancel_ack_timeout", "cancel_on_disconnect", "client_tls_crl_file", "client_tls_more_certs", "server_tls_crl_file", "server_channel_binding", "drain_close_port", "drain_grace", "drain_linger", "drain_timeout", "event_loop", "event_loops",
	"admin_http_cert", "admin_http_password", "metrics_max_pools", "trace_endpoint", "trace_wait",
	"failover_enabled", "failover_max_reconnect", "failover_max_request", "failover_replay_functions", "failover_replay_session_state", "failover_replay_transactions", "resolve_commits",
	"quick_pool_size", "proxy_protocol_networks", "log_format", "log_level", "log_wait", "track_queries", "max_prepared_bytes", "prepare_unnamed", "defer_begin", "session_isolation", "catalog_interval", "max_catalog_bytes", "lastval_wait", "reads", "reads_wait", "sigterm", "max_server_connections", "server_check_idle", "like_pgbouncer", "trust_listed_only", "auth_file_old_passwords"}

// TestSettingsPage: the page lists exactly the defaults that are not PgBouncer's, and its example is a valid file.
func TestSettingsPage(t *testing.T) {
	page, err := os.ReadFile("../../docs/settings.md")
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, row := range (&Config{Fencepost: Default()}).Rows() {
		theirs, shared := pgbouncerDefaults[row.Key]
		switch {
		case shared == slices.Contains(ownSettings, row.Key):
			t.Errorf("%s: is it PgBouncer's too?", row.Key)
		case shared && theirs != row.Default:
			want = append(want, row.Key+" "+theirs+" "+row.Default)
		}
	}
	var got []string
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\| `(.*?)` \\| `(.*?)` \\| .+ \\|$").FindAllStringSubmatch(string(page), -1) {
		got = append(got, m[1]+" "+strings.Trim(m[2], `"`)+" "+strings.Trim(m[3], `"`))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the page's table has\n%q, the code\n%q", got, want)
	}

	for _, role := range RoleAuto.words() {
		if !strings.Contains(string(page), "\n| `"+role+"`") {
			t.Errorf("the role %s is not in the table", role)
		}
	}
	examples := regexp.MustCompile("(?s)```toml\n(.*?)```\n").FindAllStringSubmatch(string(page), -1)
	for _, example := range examples {
		if _, err := parse("example", []byte(example[1]), testSecrets{files: "pw", vars: map[string]string{"APP_PASSWORD": "p"}}); err != nil {
			t.Errorf("an example of the page: %v", err)
		}
	}
	if len(examples) != 2 {
		t.Errorf("%d examples", len(examples))
	}
	_, strayCR := Load(folder(t, map[string]string{"f.toml": "[fencepost]\nauth_file = 'userlist.txt'\n", "userlist.txt": "a\rb"}))
	for _, message := range regexp.MustCompile(`(?m)^    fencepost\.toml:\d+: (.*)$`).FindAllStringSubmatch(string(page), -1) {
		_, err := parse("f", []byte("[fencepost]\npool_mod = 1\nquery_wait_timeout = 120\n"+shards+databases+"[users.app]\npassword = \"env:APP_PASSWORD\"\n"), testSecrets{})
		err = errors.Join(err, strayCR)
		if err == nil || !strings.Contains(err.Error(), message[1]) {
			t.Errorf("no message %q in\n%v", message[1], err)
		}
	}
}
