package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/testcert"
)

// OfferTLS makes a server speak TLS with the certificate, and ask for that of clients.
func OfferTLS(t testing.TB, n *pgcluster.Node, a *testcert.Authority, pair testcert.Pair) {
	t.Helper()
	owner, err := os.Stat(n.DataDir)
	Must(t, err)
	put := func(name, from string) {
		b, err := os.ReadFile(from)
		Must(t, err)
		path := filepath.Join(n.DataDir, name)
		Must(t, os.WriteFile(path, b, 0o600))
		Must(t, os.Chown(path, int(owner.Sys().(*syscall.Stat_t).Uid), int(owner.Sys().(*syscall.Stat_t).Gid)))
	}
	put("server.crt", pair.Cert)
	put("server.key", pair.Key)
	put("root.crt", a.CA)
	Must(t, n.Configure(map[string]string{"ssl": "on", "ssl_cert_file": "server.crt", "ssl_key_file": "server.key", "ssl_ca_file": "root.crt"}))
}

// AskTLS is an SSLRequest.
var AskTLS = LengthWord(8, "\x04\xd2\x16\x2f")

// TLSLines are the settings for TLS with clients.
func TLSLines(mode string, pair testcert.Pair, more ...string) []string {
	return append(more, fmt.Sprintf("client_tls_sslmode = %q", mode), fmt.Sprintf("client_tls_cert_file = %q", pair.Cert),
		fmt.Sprintf("client_tls_key_file = %q", pair.Key), `log_pooler_errors = false`)
}
