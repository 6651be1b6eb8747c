package logins

import (
	"crypto/mldsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// seen is the common name of the certificate that a client sees who asks for a host.
func seen(t testing.TB, addr, host string, protocols ...string) string {
	t.Helper()
	nc, err := net.DialTimeout("tcp", addr, Patience)
	Must(t, err)
	defer nc.Close()
	_, err = nc.Write(AskTLS)
	Must(t, err)
	_, err = nc.Read(make([]byte, 1))
	Must(t, err)
	tc := tls.Client(nc, &tls.Config{ServerName: host, NextProtos: protocols, InsecureSkipVerify: true}) //nolint:gosec // which one it is, is the question
	Must(t, tc.Handshake())
	return tc.ConnectionState().PeerCertificates[0].Subject.CommonName
}

// Clients see the certificate of the host that they ask for, and passwords are bound to that one.
func TestCertificatesByName(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	more := fmt.Sprintf("client_tls_more_certs = [%q, %q]", a.Issue("one.internal", nil).Cert, a.Issue("two.internal", nil).Cert)
	l := NewLab(t, "18", TLSLines("require", a.Issue("localhost", nil), more, `auth_type = "scram-sha-256"`)...)
	for host, want := range map[string]string{"one.internal": "one.internal", "two.internal": "two.internal", "localhost": "localhost", "three.internal": "localhost", "127.0.0.1": "localhost"} {
		Check(t, host, seen(t, l.Pooler.Addr, host), nil, want)
	}
	for _, host := range []string{"two.internal", "localhost"} {
		out, err := l.Transaction().Command(t, []string{"PGHOST=" + host, "PGHOSTADDR=127.0.0.1", "PGSSLMODE=verify-full", "PGSSLROOTCERT=" + a.CA,
			"PGCHANNELBINDING=require"}, "psql", "-XAtc", "SELECT 1")
		Check(t, "psql at "+host, strings.TrimSpace(out), err, "1")
	}
	a.Issue("two.internal", nil)
	Must(t, poll.Eventually(func() (bool, error) { return len(l.Pooler.Lines(time.Time{}, "changed TLS files are in use")) > 0, nil }))
	Check(t, "a new certificate", seen(t, l.Pooler.Addr, "two.internal"), nil, "two.internal")
}

// A signature without a hash function has no channel binding. psql would choose it if it were offered, and then fail to compute it.
func TestCertificateSignedWithMLDSA(t *testing.T) {
	t.Parallel()
	p := newPKI()
	p.ca.Key = try.Get(mldsa.GenerateKey(mldsa.MLDSA44()))
	p.shown, p.crlFile = blocks{p.leaf}, nil
	l := NewLab(t, "18", TLSLines("require", p.write(t, t.TempDir()).shown, `auth_type = "scram-sha-256"`)...)
	out, err := l.Transaction().Command(t, []string{"PGSSLMODE=require"}, "psql", "-XAtc", "SELECT 1")
	Check(t, "psql", strings.TrimSpace(out), err, "1")
}

// libpq checks the name only after the handshake, and then hangs up. So does a probe, which usually names neither host nor protocol.
func TestCertificateLacksTheNameThatClientsUse(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	l := NewLab(t, "18", TLSLines("allow", a.Issue("one.internal", func(c *x509.Certificate) { c.IPAddresses = nil }))...)
	verify := func(host, ca string) string {
		out, _ := l.Transaction().Command(t, []string{"PGHOST=" + host, "PGHOSTADDR=127.0.0.1", "PGSSLMODE=verify-full", "PGSSLROOTCERT=" + ca},
			"psql", "-XAtc", "SELECT 1")
		return out
	}
	for range 3 {
		seen(t, l.Pooler.Addr, "one.internal")
		seen(t, l.Pooler.Addr, "127.0.0.1")
		seen(t, l.Pooler.Addr, "127.0.0.1", "postgresql")
		Mentions(t, "psql's error", verify("two.internal", a.CA), "does not match host name")
	}
	const headline = "New connections get an error: Fencepost's certificate lacks the name that a client uses"
	Mentions(t, "the finding", LeadsWith(t, l.Pooler.Fencepost, headline), " 6 times", "client_tls_more_certs", "probe")
	Mentions(t, "the details", fmt.Sprint(l.Rows("SHOW EXPLANATIONS")), `"two.internal"`)
	Same(t, "refused logins", l.Measured("logins_refused_total"), 0)

	otherCA := testcert.New(t).CA
	for range 3 {
		Mentions(t, "psql's error", verify("one.internal", otherCA), "certificate verify failed")
	}
	seen(t, l.Pooler.Addr, "two.internal")
	Await(t, "each cause has its advice", func() bool {
		text := fmt.Sprint(l.Rows("SHOW EXPLANATIONS"))
		return strings.Contains(text, "trusts the other's CA") && strings.Contains(text, "client_tls_more_certs")
	})
}

// A client whose certificate is on its authority's list of revoked ones is refused, and the log and the metrics say so; so are all once the list has run out.
func TestRevokedCertificates(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	good, bad := a.Issue("good", nil), a.Issue("bad", nil)
	list := a.Revoke(time.Now().Add(time.Hour*24), bad)
	lines := TLSLines("verify-ca", a.Issue("localhost", nil), fmt.Sprintf("client_tls_ca_file = %q", a.CA), fmt.Sprintf("client_tls_crl_file = %q", list))
	l := NewLab(t, "18", append(lines[:len(lines)-1], "log_pooler_errors = true")...)
	with := func(p testcert.Pair) string {
		return ask(t, l.Transaction(), "sslmode=require sslcert="+p.Cert+" sslkey="+p.Key)
	}
	Check(t, "good", with(good), nil, "100000")
	if got := with(bad); got == "100000" {
		t.Error("a revoked certificate was taken")
	}
	Await(t, "the reason in the log", func() bool { return len(l.Pooler.Lines(time.Time{}, "handshake", `CN=bad`, "was revoked on")) > 0 })
	page, err := l.Pooler.Get(t.Context(), "/metrics")
	Must(t, err)
	if !strings.Contains(page, `fencepost_tls_handshake_failures_total{reason="revoked",shard="",with="clients"} 1`) {
		t.Error("the metrics do not count it")
	}
	a.Revoke(time.Now().Add(-time.Minute))
	Await(t, "the list to run out", func() bool { return with(good) != "100000" })
	Await(t, "the reason in the log", func() bool { return len(l.Pooler.Lines(time.Time{}, "handshake", "revocation list (CRL)")) > 0 })
}
