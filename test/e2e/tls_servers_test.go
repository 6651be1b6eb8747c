package e2e

import (
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/testcert"
)

// serveTLS is offerTLS, and the server refuses the tests' users in plain text.
func serveTLS(t testing.TB, n *pgcluster.Node, a *testcert.Authority, pair testcert.Pair) {
	t.Helper()
	hba := filepath.Join(n.DataDir, "pg_hba.conf")
	rules, err := os.ReadFile(hba)
	must(t, err)
	must(t, os.WriteFile(hba, append(fmt.Appendf(nil, "hostnossl all %s,%s 127.0.0.1/32 reject\n", appUser, anyUser), rules...), 0o600))
	offerTLS(t, n, a, pair)
}

// offerTLS makes a server speak TLS with the certificate, and ask for that of clients.
func offerTLS(t testing.TB, n *pgcluster.Node, a *testcert.Authority, pair testcert.Pair) {
	t.Helper()
	owner, err := os.Stat(n.DataDir)
	must(t, err)
	put := func(name, from string) {
		b, err := os.ReadFile(from)
		must(t, err)
		path := filepath.Join(n.DataDir, name)
		must(t, os.WriteFile(path, b, 0o600))
		must(t, os.Chown(path, int(owner.Sys().(*syscall.Stat_t).Uid), int(owner.Sys().(*syscall.Stat_t).Gid)))
	}
	put("server.crt", pair.Cert)
	put("server.key", pair.Key)
	put("root.crt", a.CA)
	must(t, n.Configure(map[string]string{"ssl": "on", "ssl_cert_file": "server.crt", "ssl_key_file": "server.key", "ssl_ca_file": "root.crt"}))
}

// Server connections, monitors, cancels, auth_query and check --connect speak TLS as server_tls_sslmode says: verify-full goes by the host's name
// in the settings.
func TestServersSpeakTLS(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	g := startGroup(t, front{})
	pair := a.Issue("localhost", func(c *x509.Certificate) { c.IPAddresses = nil })
	serveTLS(t, g.node, a, pair)
	revoked := a.Revoke(time.Now().Add(time.Hour), pair)
	own := a.Issue("fencepost", nil)
	_, port, _ := strings.Cut(g.node.Addr(), ":")
	g.settings.shard = fmt.Sprintf("hosts = [%q]\nmonitor_user = %q\nmonitor_password = %q", "localhost:"+port, appUser, appPassword)
	g.settings.lines = append(g.settings.lines, `server_tls_sslmode = "verify-full"`, fmt.Sprintf("server_tls_ca_file = %q", a.CA),
		fmt.Sprintf("server_tls_cert_file = %q", own.Cert), fmt.Sprintf("server_tls_key_file = %q", own.Key))
	rules := filepath.Join(t.TempDir(), "hba")
	must(t, os.WriteFile(rules, []byte("host all looked_up all password\nhost all all all trust\n"), 0o600))
	g.settings.lines = append(g.settings.lines, `auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", rules), fmt.Sprintf("auth_user = %q", anyUser),
		`auth_query = "SELECT $1::text, CASE WHEN ssl THEN 'secret' END FROM pg_stat_ssl WHERE pid = pg_backend_pid()"`)
	g.sql("CREATE ROLE looked_up LOGIN")
	g.pooler = startPooler(t, g.settings)
	reload := func(mode, ca string) {
		t.Helper()
		g.pooler.rewrite(t, func(s string) string {
			return replaceLine(replaceLine(s, "server_tls_sslmode", fmt.Sprintf("server_tls_sslmode = %q", mode)), "server_tls_ca_file", fmt.Sprintf("server_tls_ca_file = %q", ca))
		})
		g.command("RELOAD")
	}
	const how = "SELECT ssl::text || ' ' || coalesce(client_dn, '') FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
	answer := func() string {
		c, err := g.transaction().login()
		if err != nil {
			return err.Error()
		}
		defer c.close()
		got, err := c.query(how)
		if err != nil {
			return err.Error()
		}
		return got
	}
	check(t, "verify-full", answer(), nil, "true /CN=fencepost")
	b := layBouncer(t, g.lab, plainINI+"server_tls_protocols=tlsv1.2\nserver_tls_ciphers=ECDHE-ECDSA-CHACHA20-POLY1305")
	other := b.start(nil)
	b.client().asks(t, "SELECT cipher FROM pg_stat_ssl WHERE pid = pg_backend_pid()", "ECDHE-ECDSA-CHACHA20-POLY1305")
	must(t, other.Process.Kill())
	plain := "SELECT count(*)::text FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE NOT ssl AND client_addr IS NOT NULL AND usename IN ('" + appUser + "', '" + anyUser + "')"
	check(t, "connections in plain text, monitors included", g.value(plain), nil, "0")
	if got := ask(t, g.transaction(), "user=looked_up password=secret"); got != "100000" {
		t.Errorf("auth_query: %s", got)
	}
	path, err := program()
	must(t, err)
	out, _ := exec.Command(path, "check", "--connect", "-c", g.pooler.File).CombinedOutput()
	if !strings.Contains(string(out), "1 of 5 logins failed") { // that to the database that does not exist
		t.Errorf("check --connect:\n%s", out)
	}

	c := mustLogin(t, g.session())
	must(t, c.send(query("SELECT pg_sleep(60)")))
	g.eventually(1, "query LIKE '%pg_sleep(60)%'")
	must(t, c.cancel(g.pooler.addr))
	if got, err := c.answers(1); err != nil || !strings.Contains(got, "57014") {
		t.Errorf("a cancel: %s, %v", got, err)
	}
	c.close()

	reload("prefer", "")
	must(t, poll.Eventually(func() (bool, error) { return answer() == "true /CN=fencepost", nil }))
	began := time.Now()
	reload("verify-ca", testcert.New(t).CA)
	must(t, poll.Eventually(func() (bool, error) { return len(g.pooler.Lines(began, "signed by unknown authority")) > 0, nil }))
	g.pooler.rewrite(t, func(s string) string {
		return replaceLine(s, "server_tls_cert_file", fmt.Sprintf("server_tls_cert_file = %q\nserver_tls_crl_file = %q", own.Cert, revoked))
	})
	for _, mode := range []string{"verify-full", "verify-ca"} {
		began = time.Now()
		reload(mode, a.CA)
		must(t, poll.Eventually(func() (bool, error) { return len(g.pooler.Lines(began, "was revoked on")) > 0, nil }))
	}
	g.pooler.rewrite(t, func(s string) string { return replaceLine(s, "server_tls_crl_file", "") })
	reload("allow", "")
	must(t, poll.Eventually(func() (bool, error) { return strings.HasPrefix(answer(), "true"), nil }))
}

// A host's own settings hold for its pools, monitor and cancels, and for no other host. Then logins have to be bound to the certificate.
func TestTLSOfOneHost(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	g := startGroup(t, front{standbys: 1, lines: []string{`server_tls_sslmode = "disable"`, `cancel_ack_timeout = "30s"`}})
	serveTLS(t, g.node, a, a.Issue("localhost", nil))
	own := a.Issue("own", nil)
	host := fmt.Sprintf(`{addr = "localhost:%d", server_tls_sslmode = "verify-full", server_tls_ca_file = %q, server_tls_cert_file = %q, server_tls_key_file = %q}`,
		g.node.Port, a.CA, own.Cert, own.Key)
	await(t, "the server's TLS", func() bool { return g.value("SHOW ssl") == "on" })
	g.settings.shard = fmt.Sprintf("hosts = [%s, {addr = %q}]", host, g.nodes[1].Addr())
	g.pooler = startPooler(t, g.settings)
	g.notes(g.nodes[1].Addr(), "role=standby")
	await(t, "the primary's monitor", func() bool {
		return g.value("SELECT count(*)::text FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE client_dn = '/CN=own' AND application_name LIKE '%monitor'") != "0"
	})
	c := mustLogin(t, g.session())
	c.asks(t, "SELECT client_dn FROM pg_stat_ssl WHERE pid = pg_backend_pid()", "/CN=own")
	must(t, c.begun("cancelled", time.Minute))
	must(t, c.cancel(g.pooler.addr))
	must(t, c.expect("E[57014] Z[I]"))
	c.close()

	g.settings.shard = "hosts = [" + strings.Replace(host, "{", `{role = "any", `, 1) + "]"
	g.settings.lines = append(g.settings.lines, `server_channel_binding = "require"`)
	g.pooler = startPooler(t, g.settings)
	same(t, "a user with SCRAM", ask(t, g.transaction(), "user="+appUser), "100000")
	same(t, "a user whom the server trusts", ask(t, g.transaction(), ""), "28000")
}

// A cancel goes to a peer over TLS, and not to a peer whose certificate is refused.
func TestCancelsToPeersSpeakTLS(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	l := newLab(t, "15", tlsLines("allow", a.Issue("localhost", nil), "peer_id = 1")...)
	c := mustLogin(t, l.transaction())
	defer c.close()
	must(t, c.begun("cancelled", 5*time.Minute))
	by := func(ca string) *pooler {
		p := startPooler(t, settings{host: l.node.Addr(), dbname: l.db, lines: []string{"peer_id = 2", `cancel_ack_timeout = "30s"`},
			sections: fmt.Sprintf("[peers.1]\naddr = %q\nserver_tls_sslmode = \"verify-full\"\nserver_tls_ca_file = %q", l.pooler.addr, ca)})
		must(t, c.cancel(p.addr))
		return p
	}
	refusing := by(testcert.New(t).CA)
	await(t, "the refusal in the log", func() bool {
		return len(refusing.Lines(time.Time{}, "could not be passed on", "unknown authority")) > 0
	})
	l.eventually(1, "wait_event = 'PgSleep'")
	by(a.CA)
	must(t, c.expect("E[57014] Z[I]"))
}
