package pgbouncer

import (
	"regexp"
	"slices"
	"strings"

	"fencepost/internal/config"
)

// securityKey matches the known keys of TLS and authentication. To skip one of them may admit more clients, or send plain text.
var securityKey = regexp.MustCompile(`_tls|^(auth|scram|trust)_|_users$|^user$|password|_cert$|_binding$|^unix_socket_(mode|group)$`)

// securityWord matches an unknown key that is about TLS or authentication, however it is spelt otherwise.
var securityWord = regexp.MustCompile(`ssl|tls|(^|_)(auth|hba)`)

// foreignKeys are the names that libpq, PostgreSQL and other programs have for such keys.
var foreignKeys = map[string]string{
	"sslmode": "server_tls_sslmode", "sslrootcert": "server_tls_ca_file", "sslcert": "server_tls_cert_file", "sslkey": "server_tls_key_file",
	"sslcrl": "server_tls_crl_file", "channel_binding": "server_channel_binding", "requiressl": "server_tls_sslmode",
	"tls": "client_tls_sslmode", "require_ssl": "client_tls_sslmode", "username": "user", "pass": "password",
	"ssl": "client_tls_sslmode", "ssl_cert_file": "client_tls_cert_file", "ssl_key_file": "client_tls_key_file", "ssl_ca_file": "client_tls_ca_file",
	"hba_file": "auth_hba_file", "ident_file": "auth_ident_file",
}

// securityKeyMeant names the key of TLS or authentication that an unknown key is close to, with its section if that is another one. It
// returns "" if there is none.
func securityKeyMeant(e entry) string {
	written := strings.ToLower(e.key)
	known := slices.Concat(keys[e.section], keys["pgbouncer"])
	meant := foreignKeys[written]
	switch {
	case written == "sslmode" && e.section == "pgbouncer":
		return "client_tls_sslmode or server_tls_sslmode"
	case meant != "":
	case securityWord.MatchString(written):
		meant = closest(written, slices.DeleteFunc(known, func(key string) bool { return !securityWord.MatchString(key) }))
	default:
		meant = closest(written, known)
		isSlip := config.Distance(written, meant) <= max(2, len(meant)/4)
		if !isSlip || !securityKey.MatchString(meant) {
			return ""
		}
	}
	if !slices.Contains(keys[e.section], meant) {
		return meant + " in [pgbouncer]"
	}
	return meant
}

// closest returns the known key that differs least from a written one. A key that begins with the written one comes before the others.
func closest(written string, known []string) string {
	if i := slices.IndexFunc(known, func(key string) bool { return strings.HasPrefix(key, written+"_") }); i >= 0 {
		return known[i]
	}
	return slices.MinFunc(known, func(a, b string) int { return config.Distance(written, a) - config.Distance(written, b) })
}
