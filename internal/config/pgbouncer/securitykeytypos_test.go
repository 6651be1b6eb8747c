package pgbouncer

import (
	"strings"
	"testing"
)

func TestMistakeInSecurityKeyStopsTheStart(t *testing.T) {
	for _, c := range []struct{ database, more, want string }{
		{"host=a", "client_tls_sslmod = require", "client_tls_sslmode?"},
		{"host=a", "client_ssl_mode = require", "client_tls_sslmode?"},
		{"host=a", "AUTH-TYPE = cert", "auth_type?"},
		{"host=a", "atuh_type = cert", "auth_type?"},
		{"host=a", "admin_user = bob", "admin_users?"},
		{"host=a", "auth_hba = x", "auth_hba_file?"},
		{"host=a", "tls = on", "client_tls_sslmode?"},
		{"host=a", "unix_socket_mod = 0700", "unix_socket_mode?"},
		{"host=a requiressl=1", "", "server_tls_sslmode in [pgbouncer]?"},
		{"host=a", "hba_file = x", "auth_hba_file?"},
		{"host=a sslmode=verify-full", "", "server_tls_sslmode in [pgbouncer]?"},
		{"host=a server_tls_sslmode=require", "", "server_tls_sslmode in [pgbouncer]?"},
		{"host=a uesr=bob", "", "user?"},
		{"host=a auth_usr=bob", "", "auth_user?"},
		{"host=a", "listen_port = 1\n[users]\nbob = pasword=x", "password?"},
		{"host=a", "listen_port = 1\n[tls]\nclient_tls_sslmode = require", "client_tls_sslmode in [pgbouncer]?"},
	} {
		if _, err := loadText(t, c.database, c.more); err == nil || !strings.Contains(err.Error(), "did you mean "+c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
}
