package arm

import (
	"maps"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
)

// Fencepost knows the password of asker alone, who runs auth_query and the monitors. Servers are logged in to with the clients' proofs.
const asker, askerPassword, clientPassword = "asker", "asks", "known-to-clients"

// Security is the certificate that servers and Fencepost show in a run with TLS, and its authority.
type Security struct {
	ca   string
	pair testcert.Pair
}

// NewSecurity makes the files below dir.
func NewSecurity(dir string) (_ *Security, err error) {
	defer try.Catch(&err)
	a := testcert.New(testcert.Folder(try.Get(program.Folder(dir, "tls", nil))))
	s := &Security{a.CA, a.Issue("localhost", nil)}
	return s, program.Give(s.pair.Key, try.Get(program.ServerAccount()))
}

// Servers adds TLS to the servers' settings, and returns roles and rules by which they take nothing but SCRAM over TLS.
func (s *Security) Servers(conf map[string]string, user string) ([]pgcluster.Role, []string) {
	maps.Copy(conf, map[string]string{"ssl": "on", "ssl_cert_file": s.pair.Cert, "ssl_key_file": s.pair.Key})
	return []pgcluster.Role{{Name: user, Password: clientPassword}, {Name: asker, Password: askerPassword, Attributes: "SUPERUSER"}},
		[]string{"hostssl all all all scram-sha-256", "host all all all reject"}
}

// apply changes Fencepost's settings, and returns what clients add to their URL.
func (s *Security) apply(to product.Settings) (query string) {
	if s == nil {
		return ""
	}
	maps.Copy(to["fencepost"], product.Section{"auth_type": "scram-sha-256", "auth_user": asker,
		"client_tls_sslmode": "allow", "client_tls_cert_file": s.pair.Cert, "client_tls_key_file": s.pair.Key, // the console is asked in plain text
		"server_tls_sslmode": "verify-full", "server_tls_ca_file": s.ca, "server_channel_binding": "require"})
	to["shards"]["main"].(product.Section)["monitor_user"] = asker
	to["users"] = product.Section{asker: product.Section{"password": askerPassword}, admin: product.Section{"password": admin}}
	return "sslmode=verify-full&channel_binding=require&sslrootcert=" + s.ca + "&password=" + clientPassword
}
