package pgbouncer

import (
	"regexp"
	"slices"
	"strings"

	"fencepost/internal/config"
)

// securityKey matches the known keys that configure TLS and authentication. Ignoring such a key may admit more clients, or send plain text.
var securityKey = regexp.MustCompile(`_tls|^(auth|scram|trust)_|_users$|^user$|password|_cert$|_binding$|^unix_socket_(mode|group)$`)

// securityWord matches an unknown key that is about TLS or authentication, however it is spelt otherwise.
var securityWord = regexp.MustCompile(`ssl|tls|(^|_)(auth|hba)`)

// securityKeyAliases maps the names that libpq, PostgreSQL and other programs use for TLS and authentication settings to Fencepost's keys.
var securityKeyAliases = map[string]string{
	"sslmode": "server_tls_sslmode", "sslrootcert": "server_tls_ca_file", "sslcert": "server_tls_cert_file", "sslkey": "server_tls_key_file",
	"sslcrl": "server_tls_crl_file", "channel_binding": "server_channel_binding", "requiressl": "server_tls_sslmode",
	"tls": "client_tls_sslmode", "require_ssl": "client_tls_sslmode", "username": "user", "pass": "password",
	"ssl": "client_tls_sslmode", "ssl_cert_file": "client_tls_cert_file", "ssl_key_file": "client_tls_key_file", "ssl_ca_file": "client_tls_ca_file",
	"hba_file": "auth_hba_file", "ident_file": "auth_ident_file",
}

// intendedSecurityKey returns the TLS or authentication key that the unknown key of e was probably meant to be, or "" if there is none. If
// the intended key belongs in another section, the result names that section too.
func intendedSecurityKey(e entry) string {
	written := strings.ToLower(e.key)
	known := slices.Concat(knownKeysBySection[e.section], knownKeysBySection["pgbouncer"])
	meant := securityKeyAliases[written]
	switch {
	case written == "sslmode" && e.section == "pgbouncer":
		return "client_tls_sslmode or server_tls_sslmode"
	case meant != "":
	case securityWord.MatchString(written):
		meant = closestKey(written, slices.DeleteFunc(known, func(key string) bool { return !securityWord.MatchString(key) }))
	default:
		meant = closestKey(written, known)
		isSlip := config.EditDistance(written, meant) <= max(2, len(meant)/4)
		if !isSlip || !securityKey.MatchString(meant) {
			return ""
		}
	}
	if !slices.Contains(knownKeysBySection[e.section], meant) {
		return meant + " in [pgbouncer]"
	}
	return meant
}

// closestKey returns the known key with the smallest edit distance from the written key. A known key that extends the written key after an
// underscore is preferred, as auth_type extends auth.
func closestKey(written string, known []string) string {
	if i := slices.IndexFunc(known, func(key string) bool { return strings.HasPrefix(key, written+"_") }); i >= 0 {
		return known[i]
	}
	return slices.MinFunc(known, func(a, b string) int { return config.EditDistance(written, a) - config.EditDistance(written, b) })
}
