package config

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/tlsconf"
	"fencepost/soak/rig/testcert"
)

// What is wrong with TLS with clients is said with its key, before anybody connects; a certificate's dates are a warning.
func TestTLSWithClients(t *testing.T) {
	a := testcert.New(t)
	good, other := a.Issue("good", nil), a.Issue("other", nil)
	old := a.Issue("old", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), time.Unix(1e9, 0) })
	files := func(cert, key string) string {
		return fmt.Sprintf("client_tls_cert_file = %q\nclient_tls_key_file = %q\n", cert, key)
	}
	bundle := filepath.Join(t.TempDir(), "bundle.crt")
	root, stray := testcert.NewCADraft("root", nil), testcert.NewCADraft("stray", testcert.NewCADraft("absent", nil))
	if err := os.WriteFile(bundle, slices.Concat(root.PEM(), stray.PEM()), 0o600); err != nil {
		t.Fatal(err)
	}
	withStrayCA := "client_tls_sslmode = 'allow'\n" + files(good.Cert, good.Key) + fmt.Sprintf("client_tls_ca_file = %q\n", bundle)
	for name, test := range map[string]struct{ text, problem, warning string }{
		"good":           {"client_tls_sslmode = \"require\"\n" + files(good.Cert, good.Key), "", ""},
		"off":            {"client_tls_sslmode = \"disable\"\n" + files("/missing", "/missing"), "", ""},
		"no certificate": {"client_tls_sslmode = \"allow\"\n", "fencepost.client_tls_cert_file: must be set, with key_file", ""},
		"another's key":  {"client_tls_sslmode = \"allow\"\n" + files(good.Cert, other.Key), "fencepost.client_tls_key_file = ", ""},
		"a missing file": {"client_tls_sslmode = \"allow\"\n" + files("missing.crt", good.Key),
			`fencepost.client_tls_cert_file = "missing.crt": cannot be read: no such file or directory`, ""},
		"no authority": {"client_tls_sslmode = \"verify-full\"\n" + files(good.Cert, good.Key), "fencepost.client_tls_ca_file: must be set", ""},
		"ciphers":      {"client_tls_ciphers = \"HIGH\"\n", `fencepost.client_tls_ciphers = "HIGH": must be "default" or names`, ""},
		"TLS 1.3":      {"client_tls13_ciphers = \"x\"\n", "only PgBouncer has it; remove it", ""},
		"cert":         {"auth_type = \"cert\"\nclient_tls_sslmode = \"allow\"\n" + files(good.Cert, good.Key) + fmt.Sprintf("client_tls_ca_file = %q\n", a.CA), "", ""},
		"cert alone": {"auth_type = \"cert\"\nclient_tls_sslmode = \"allow\"\n" + files(good.Cert, good.Key),
			`fencepost.client_tls_ca_file: must be set: auth_type "cert" needs client certificates`, ""},
		"a stray CA, with passwords":    {withStrayCA, "", ""},
		"a stray CA, with certificates": {withStrayCA + "auth_type = 'cert'\n", "", "without its issuer"},
		"cert, no TLS":                  {"auth_type = \"cert\"\n", `fencepost.client_tls_sslmode: must be set, and not to "disable"`, ""},
		"one more, expired":             {"client_tls_sslmode = \"allow\"\n" + files(good.Cert, good.Key) + fmt.Sprintf("client_tls_more_certs = [%q]\n", old.Cert), "", "number 1 holds a certificate that expired"},
		"a host's mode":                 {"[shards.x]\nhosts = [{addr = 'h', server_tls_sslmode = 'on'}]\n", "server_tls_sslmode that is one of", ""},
		"a host's authority":            {"[shards.x]\nhosts = [{addr = 'h', server_tls_sslmode = 'verify-ca'}]\n", "h:5432: server_tls_ca_file: must be set", ""},
		"a database's host":             {"[databases.x]\nhosts = [{addr = 'h', server_tls_sslmode = 'require'}]\n", "must be in a [shards.NAME]", ""},
		"a peer's authority":            {"peer_id = 1\n[peers.2]\naddr = 'h:1'\nserver_tls_sslmode = 'verify-ca'\n", "peers.2.server_tls_ca_file: must be set", ""},
		"bound without TLS":             {"server_channel_binding = 'require'\nserver_tls_sslmode = 'disable'\n", "is reached without TLS", ""},
		"expired":                       {"client_tls_sslmode = \"allow\"\n" + files(old.Cert, old.Key), "", "holds a certificate that expired on 2001-09-09"},
	} {
		c, err := Parse("f.toml", []byte("[fencepost]\n"+test.text+rest))
		if (err == nil) != (test.problem == "") || err != nil && !strings.Contains(err.Error(), test.problem) {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if err == nil && (len(c.Warnings()) == 0) != (test.warning == "") || test.warning != "" && !strings.Contains(c.Warnings()[0].String(), test.warning) {
			t.Errorf("%s: warnings %v", name, c.Warnings())
		}
	}
}

// As in libpq, require verifies the server if there is a CA file.
func TestRequireVerifiesWithACAFile(t *testing.T) {
	ca := fmt.Sprintf("server_tls_ca_file = %q", testcert.New(t).CA)
	const require, full = "server_tls_sslmode = 'require'", "server_tls_sslmode = 'verify-full'"
	type lines = []string
	for name, c := range map[string]struct {
		process, shard, host, peer lines
		want, wantOfPeer           tlsconf.Mode
	}{
		"no CA file":                 {lines{require}, nil, nil, lines{require}, tlsconf.Require, tlsconf.Require},
		"both for the process":       {lines{require, ca}, nil, nil, lines{require}, tlsconf.VerifyCA, tlsconf.Require},
		"like PgBouncer":             {lines{require, ca, "like_pgbouncer = true"}, nil, nil, lines{require, ca}, tlsconf.Require, tlsconf.Require},
		"the shard's CA file":        {lines{require}, lines{ca}, nil, lines{require, ca}, tlsconf.VerifyCA, tlsconf.VerifyCA},
		"the shard's mode":           {lines{ca}, lines{require}, nil, nil, tlsconf.VerifyCA, tlsconf.Prefer},
		"the host's CA file":         {lines{require}, nil, lines{ca}, nil, tlsconf.VerifyCA, tlsconf.Prefer},
		"the mode twice":             {lines{require, ca}, lines{require}, lines{require}, nil, tlsconf.VerifyCA, tlsconf.Prefer},
		"a shard is exempt":          {lines{full, ca}, lines{require}, nil, nil, tlsconf.Require, tlsconf.Prefer},
		"a host is exempt":           {lines{full, ca}, nil, lines{require}, nil, tlsconf.Require, tlsconf.Prefer},
		"exempt, but with a CA file": {lines{full, ca}, lines{require}, lines{ca}, nil, tlsconf.VerifyCA, tlsconf.Prefer},
		"a host of an exempt shard":  {lines{full, ca}, lines{require}, lines{full}, nil, tlsconf.VerifyFull, tlsconf.Prefer},
	} {
		text := fmt.Sprintf("[fencepost]\npeer_id = 1\n%s\n[shards.x]\n%s\nhosts = [{%s}]\n[peers.2]\naddr = 'p:1'\n%s\n", strings.Join(c.process, "\n"),
			strings.Join(c.shard, "\n"), strings.Join(append(c.host, "addr = 'h'"), ", "), strings.Join(c.peer, "\n"))
		cfg, err := Parse("f.toml", []byte(text+rest))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := cfg.ServerTLS(cfg.Shards["x"])
		if c.host != nil {
			got = cfg.HostTLS(cfg.Shards["x"])[tlsconf.Host{Name: "h", Port: 5432}]
		}
		if ofPeer := cfg.PeerTLS(cfg.Peers[2]); got.Mode != c.want || ofPeer.Mode != c.wantOfPeer {
			t.Errorf("%s: %s for the host, %s for the peer", name, got.Mode, ofPeer.Mode)
		}
	}
}

func TestCertificateWithoutAModeIsAWarning(t *testing.T) {
	cfg, err := Parse("f.toml", []byte("[fencepost]\nclient_tls_cert_file = 'own.crt'\n[shards.x]\nhosts = ['h']\n"+rest))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(cfg.Warnings()); !strings.Contains(got, "has no effect without client_tls_sslmode") {
		t.Errorf("warnings: %s", got)
	}
}
