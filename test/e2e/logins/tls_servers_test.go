package logins

import (
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// serveTLS is offerTLS, and the server refuses the tests' users in plain text.
func serveTLS(t testing.TB, n *pgcluster.Node, a *testcert.Authority, pair testcert.Pair) {
	t.Helper()
	hba := filepath.Join(n.DataDir, "pg_hba.conf")
	rules, err := os.ReadFile(hba)
	Must(t, err)
	Must(t, os.WriteFile(hba, append(fmt.Appendf(nil, "hostnossl all %s,%s 127.0.0.1/32 reject\n", AppUser, AnyUser), rules...), 0o600))
	OfferTLS(t, n, a, pair)
}

// Server connections, monitors, cancels, auth_query and check --connect speak TLS as server_tls_sslmode says: verify-full goes by the host's name
// in the settings.
func TestServersSpeakTLS(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	g := StartGroup(t, Front{})
	pair := a.Issue("localhost", func(c *x509.Certificate) { c.IPAddresses = nil })
	serveTLS(t, g.Node, a, pair)
	revoked := a.Revoke(time.Now().Add(time.Hour), pair)
	own := a.Issue("fencepost", nil)
	_, port, _ := strings.Cut(g.Node.Addr(), ":")
	g.Settings.Shard = fmt.Sprintf("hosts = [%q]\nmonitor_user = %q\nmonitor_password = %q", "localhost:"+port, AppUser, AppPassword)
	g.Settings.Lines = append(g.Settings.Lines, `server_tls_sslmode = "verify-full"`, fmt.Sprintf("server_tls_ca_file = %q", a.CA),
		fmt.Sprintf("server_tls_cert_file = %q", own.Cert), fmt.Sprintf("server_tls_key_file = %q", own.Key))
	rules := filepath.Join(t.TempDir(), "hba")
	Must(t, os.WriteFile(rules, []byte("host all looked_up all password\nhost all all all trust\n"), 0o600))
	g.Settings.Lines = append(g.Settings.Lines, `auth_type = "hba"`, fmt.Sprintf("auth_hba_file = %q", rules), fmt.Sprintf("auth_user = %q", AnyUser),
		`auth_query = "SELECT $1::text, CASE WHEN ssl THEN 'secret' END FROM pg_stat_ssl WHERE pid = pg_backend_pid()"`)
	g.SQL("CREATE ROLE looked_up LOGIN")
	g.Pooler = StartPooler(t, g.Settings)
	reload := func(mode, ca string) {
		t.Helper()
		g.Pooler.Edit(t, func(s string) string {
			return ReplaceLine(ReplaceLine(s, "server_tls_sslmode", fmt.Sprintf("server_tls_sslmode = %q", mode)), "server_tls_ca_file", fmt.Sprintf("server_tls_ca_file = %q", ca))
		})
		g.Command("RELOAD")
	}
	const how = "SELECT ssl::text || ' ' || coalesce(client_dn, '') FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
	answer := func() string {
		c, err := g.Transaction().Login()
		if err != nil {
			return err.Error()
		}
		defer c.Terminate()
		got, err := c.Query(how)
		if err != nil {
			return err.Error()
		}
		return got
	}
	Check(t, "verify-full", answer(), nil, "true /CN=fencepost")
	b := LayBouncer(t, g.Lab, PlainINI+"server_tls_protocols=tlsv1.2\nserver_tls_ciphers=ECDHE-ECDSA-CHACHA20-POLY1305")
	other := b.Start(nil)
	b.Client().Asks(t, "SELECT cipher FROM pg_stat_ssl WHERE pid = pg_backend_pid()", "ECDHE-ECDSA-CHACHA20-POLY1305")
	Must(t, other.Process.Kill())
	plain := "SELECT count(*)::text FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE NOT ssl AND client_addr IS NOT NULL AND usename IN ('" + AppUser + "', '" + AnyUser + "')"
	Check(t, "connections in plain text, monitors included", g.Value(plain), nil, "0")
	if got := ask(t, g.Transaction(), "user=looked_up password=secret"); got != "100000" {
		t.Errorf("auth_query: %s", got)
	}
	path, err := Program()
	Must(t, err)
	out, _ := exec.Command(path, "check", "--connect", "-c", g.Pooler.File).CombinedOutput()
	if !strings.Contains(string(out), "1 of 5 logins failed") { // that to the database that does not exist
		t.Errorf("check --connect:\n%s", out)
	}

	c := MustLogin(t, g.Session())
	Must(t, c.Send(Query("SELECT pg_sleep(60)")))
	g.Eventually(1, "query LIKE '%pg_sleep(60)%'")
	Must(t, c.Cancel(g.Pooler.Addr))
	if got, err := c.Answers(1); err != nil || !strings.Contains(got, "57014") {
		t.Errorf("a cancel: %s, %v", got, err)
	}
	c.Terminate()

	reload("prefer", "")
	Must(t, poll.Eventually(func() (bool, error) { return answer() == "true /CN=fencepost", nil }))
	began := time.Now()
	reload("verify-ca", testcert.New(t).CA)
	Must(t, poll.Eventually(func() (bool, error) { return len(g.Pooler.Lines(began, "signed by unknown authority")) > 0, nil }))
	g.Pooler.Edit(t, func(s string) string {
		return ReplaceLine(s, "server_tls_cert_file", fmt.Sprintf("server_tls_cert_file = %q\nserver_tls_crl_file = %q", own.Cert, revoked))
	})
	for _, mode := range []string{"verify-full", "verify-ca"} {
		began = time.Now()
		reload(mode, a.CA)
		Must(t, poll.Eventually(func() (bool, error) { return len(g.Pooler.Lines(began, "was revoked on")) > 0, nil }))
	}
	g.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, "server_tls_crl_file", "") })
	reload("allow", "")
	Must(t, poll.Eventually(func() (bool, error) { return strings.HasPrefix(answer(), "true"), nil }))
}

// A host's own settings hold for its pools, monitor and cancels, and for no other host. Then logins have to be bound to the certificate.
func TestTLSOfOneHost(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	g := StartGroup(t, Front{Standbys: 1, Lines: []string{`server_tls_sslmode = "disable"`, `cancel_ack_timeout = "30s"`}})
	serveTLS(t, g.Node, a, a.Issue("localhost", nil))
	own := a.Issue("own", nil)
	host := fmt.Sprintf(`{addr = "localhost:%d", server_tls_sslmode = "verify-full", server_tls_ca_file = %q, server_tls_cert_file = %q, server_tls_key_file = %q}`,
		g.Node.Port, a.CA, own.Cert, own.Key)
	Await(t, "the server's TLS", func() bool { return g.Value("SHOW ssl") == "on" })
	g.Settings.Shard = fmt.Sprintf("hosts = [%s, {addr = %q}]", host, g.Nodes[1].Addr())
	g.Pooler = StartPooler(t, g.Settings)
	g.Notes(g.Nodes[1].Addr(), "role=standby")
	Await(t, "the primary's monitor", func() bool {
		return g.Value("SELECT count(*)::text FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE client_dn = '/CN=own' AND application_name LIKE '%monitor'") != "0"
	})
	c := MustLogin(t, g.Session())
	c.Asks(t, "SELECT client_dn FROM pg_stat_ssl WHERE pid = pg_backend_pid()", "/CN=own")
	Must(t, c.Begun("cancelled", time.Minute))
	Must(t, c.Cancel(g.Pooler.Addr))
	Must(t, c.Expect("E[57014] Z[I]"))
	c.Terminate()

	g.Settings.Shard = "hosts = [" + strings.Replace(host, "{", `{role = "any", `, 1) + "]"
	g.Settings.Lines = append(g.Settings.Lines, `server_channel_binding = "require"`)
	g.Pooler = StartPooler(t, g.Settings)
	Same(t, "a user with SCRAM", ask(t, g.Transaction(), "user="+AppUser), "100000")
	Same(t, "a user whom the server trusts", ask(t, g.Transaction(), ""), "28000")
}

// A cancel goes to a peer over TLS, and not to a peer whose certificate is refused.
func TestCancelsToPeersSpeakTLS(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	l := NewLab(t, "15", TLSLines("allow", a.Issue("localhost", nil), "peer_id = 1")...)
	c := MustLogin(t, l.Transaction())
	defer c.Terminate()
	Must(t, c.Begun("cancelled", 5*time.Minute))
	by := func(ca string) *Pooler {
		p := StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: []string{"peer_id = 2", `cancel_ack_timeout = "30s"`},
			Sections: fmt.Sprintf("[peers.1]\naddr = %q\nserver_tls_sslmode = \"verify-full\"\nserver_tls_ca_file = %q", l.Pooler.Addr, ca)})
		Must(t, c.Cancel(p.Addr))
		return p
	}
	refusing := by(testcert.New(t).CA)
	Await(t, "the refusal in the log", func() bool {
		return len(refusing.Lines(time.Time{}, "could not be passed on", "unknown authority")) > 0
	})
	l.Eventually(1, "wait_event = 'PgSleep'")
	by(a.CA)
	Must(t, c.Expect("E[57014] Z[I]"))
}
