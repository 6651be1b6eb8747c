package dropin

import (
	"slices"
	"strings"
	"testing"
)

// shown is what docs/compatibility.md may call "same": the names, by their table, whose effect a test sees in PgBouncer's place.
// A name that a test only sets does not belong here.
var shown = []struct {
	by          func(*testing.T)
	kind, names string
}{
	{TestKeysOfPgBouncer, "keys", "admin_users application_name_add_host autodb_idle_timeout client_tls_cert_file client_tls_ecdhcurve client_tls_key_file " +
		"default_pool_size log_connections log_disconnections log_pooler_errors login_notify_message pool_idle_timeout reserve_pool_size server_check_delay " +
		"server_check_query server_fast_close server_idle_timeout server_round_robin stats_period unix_socket_dir unix_socket_group unix_socket_mode"},
	{TestKeysOfPgBouncer, "databases", "application_name client_encoding datestyle dbname port timezone user"},
	{TestKeysOfPgBouncer, "commands", "RECONNECT RELOAD RESUME SET"},
	{TestKeysOfPgBouncer, "flags", "--verbose"},
	{TestKeysOfPgBouncer, "signals", "SIGQUIT"},
	{TestErrorsOfPgBouncer, "keys", "client_idle_timeout disable_pqexec idle_transaction_timeout max_client_conn max_db_client_connections " +
		"max_user_client_connections pool_mode query_wait_timeout transaction_timeout"},
	{TestErrorsOfPgBouncerAtLogin, "keys", "client_login_timeout server_connect_timeout"},
	{TestStylesOfINI, "keys", "auth_file"},
	{TestInThePlaceOfPgBouncer, "keys", "auth_type listen_addr listen_port logfile pidfile user"},
	{TestInThePlaceOfPgBouncer, "flags", "--daemon"},
	{TestInThePlaceOfPgBouncer, "signals", "SIGHUP"},
}

// taken is the verdict on a name that Fencepost has, and of which no difference is known.
func taken(kind, name string) string {
	for _, s := range shown {
		if s.kind == kind && slices.Contains(strings.Fields(s.names), name) {
			return "same"
		}
	}
	return "accepted"
}
