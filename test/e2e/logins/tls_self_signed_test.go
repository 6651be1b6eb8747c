package logins

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

const listenEverywhere = `listen_addr = "0.0.0.0"`

// psqlUsesTLS logs in with libpq's defaults, except for those that env replaces.
func psqlUsesTLS(t *testing.T, at Place, env ...string) bool {
	t.Helper()
	out, err := at.Command(t, append([]string{"PGSSLMODE=prefer", "HOME=" + t.TempDir()}, env...), "psql", "-X", "-c", `\conninfo`, "-c", "SELECT 1")
	Must(t, err, out)
	return strings.Contains(out, "TLSv1.3")
}

func TestWhereTheSelfSignedCertificateIsOffered(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lines []string
		want  bool
	}{
		"all addresses":  {[]string{listenEverywhere}, true},
		"loopback":       {nil, false},
		"localhost":      {[]string{`listen_addr = "localhost"`}, false},
		"disable":        {[]string{listenEverywhere, `client_tls_sslmode = "disable"`}, false},
		"like PgBouncer": {[]string{listenEverywhere, "like_pgbouncer = true"}, false},
	} {
		l := NewLab(t, "18", append(c.lines, `auth_type = "scram-sha-256"`)...)
		Same(t, name, psqlUsesTLS(t, l.Transaction()), c.want)
	}
}

func TestINIOffersNoSelfSignedCertificate(t *testing.T) {
	t.Parallel()
	ini := strings.NewReplacer("127.0.0.1", "0.0.0.0", "trust", "scram-sha-256").Replace(PlainINI)
	b := LayBouncer(t, BareLab(t), ini)
	b.Start(nil)
	Same(t, "TLS with the ini", psqlUsesTLS(t, b.Place), false)

	imported, err := exec.Command(b.Program, "import", filepath.Join(b.Dir, "pgbouncer.ini")).Output()
	Must(t, err)
	b.File("imported.toml", string(imported))
	successor := exec.CommandContext(t.Context(), b.Program, "serve", "-R", "-c", filepath.Join(b.Dir, "imported.toml"))
	Must(t, successor.Start())
	t.Cleanup(func() { _ = successor.Wait() }) // The context has killed it.
	b.Logs("has left the shared port")
	Same(t, "TLS with the imported file", psqlUsesTLS(t, b.Place), false)
}

func TestClientsOfTheSelfSignedCertificate(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", listenEverywhere, `auth_type = "scram-sha-256"`)
	at := l.Transaction()
	Same(t, "TLS with channel binding", psqlUsesTLS(t, at, "PGSSLMODE=require", "PGCHANNELBINDING=require"), true)
	Same(t, "TLS with sslmode=disable", psqlUsesTLS(t, at, "PGSSLMODE=disable"), false)

	c, err := pgconn.Connect(t.Context(), fmt.Sprintf("host=127.0.0.1 port=%d dbname=transaction user=%s password=any sslmode=require", at.Port(), AnyUser))
	Must(t, err)
	defer c.Close(t.Context())
	sleeping := c.Exec(t.Context(), "SELECT pg_sleep(60)")
	l.Eventually(1, "wait_event = 'PgSleep'")
	Must(t, c.CancelRequest(t.Context()))
	Mentions(t, "the cancelled query", fmt.Sprint(sleeping.Close()), "57014")

	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	answer, err := client.Get("https://" + l.Pooler.HTTP + "/healthz")
	Must(t, err)
	answer.Body.Close()
	Same(t, "the status port over HTTPS", answer.StatusCode, http.StatusOK)
	Same(t, "the metric of an expiry", l.Measured("certificate_expiry_timestamp_seconds"), 0)

	// A probe hangs up after its handshake. libpq with a root.crt refuses the certificate, and connects again without TLS.
	for range 3 {
		seen(t, l.Pooler.Addr, "probe.internal")
		Same(t, "TLS with a root.crt", psqlUsesTLS(t, at, "PGSSLROOTCERT="+testcert.New(t).CA), false)
	}
	var findings string
	Await(t, "the advice for clients that verify", func() bool {
		findings = fmt.Sprint(l.Rows("SHOW EXPLANATIONS"))
		return strings.Contains(findings, "self-signed")
	})
	Same(t, "a finding about names", strings.Contains(findings, "lacks the name"), false)
	Same(t, "refused logins", l.Measured("logins_refused_total"), 0)
}

// listen_addr needs a restart, so a reload goes by the sockets that are open.
func TestSelfSignedCertificateOverReloads(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", listenEverywhere, `auth_type = "scram-sha-256"`)
	shown := func() string {
		c := MustDial(t, l.Pooler.Addr)
		Must(t, c.Write(AskTLS))
		answersTLS(c, t, 'S')
		secured := tls.Client(c.Socket, &tls.Config{InsecureSkipVerify: true})
		Must(t, secured.Handshake())
		return string(secured.ConnectionState().PeerCertificates[0].Raw)
	}
	first := shown()
	l.Set(`listen_addr = "127.0.0.1"`)
	Same(t, "the certificate stays", shown() == first, true)
	l.Set(`client_tls_sslmode = "disable"`)
	Same(t, "TLS after disable", psqlUsesTLS(t, l.Transaction()), false)
	l.Pooler.Edit(t, func(s string) string { return ReplaceLine(s, "client_tls_sslmode", "") })
	l.Command("RELOAD")
	Same(t, "TLS without the setting", psqlUsesTLS(t, l.Transaction()), true)
	l.Set(TLSLines("allow", testcert.New(t).Issue("localhost", nil))...)
	Same(t, "the certificate of the settings", seen(t, l.Pooler.Addr, "localhost"), "localhost")
}
