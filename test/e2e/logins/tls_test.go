package logins

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sync/errgroup"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// ask logs in with parts of a connection string and runs a query; the answer, or the code or text of the refusal.
func ask(t testing.TB, at Place, more string) string {
	t.Helper()
	c, err := pgconn.Connect(t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=%s connect_timeout=20 %s", at.Host(), at.Port(), AnyUser, at.Database, more))
	if err != nil {
		if pe := new(pgconn.PgError); errors.As(err, &pe) {
			return pe.Code
		}
		return err.Error()
	}
	defer c.Close(t.Context())
	r, err := c.Exec(t.Context(), "SELECT repeat('x', 100000)").ReadAll()
	Must(t, err)
	return fmt.Sprint(len(r[0].Rows[0][0]))
}

// Clients speak TLS in each of their sslmodes, directly too, and are refused as by PostgreSQL where it is required of them.
func TestClientsSpeakTLS(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	pair := a.Issue("localhost", nil)
	root := " sslrootcert=" + a.CA
	l := NewLab(t, "18", TLSLines("allow", pair)...)
	for _, mode := range []string{"disable", "prefer", "require", "verify-ca" + root, "verify-full" + root, "require sslnegotiation=direct"} {
		if got := ask(t, l.Transaction(), "sslmode="+mode); got != "100000" {
			t.Errorf("sslmode=%s: %s", mode, got)
		}
	}
	if got := ask(t, l.Transaction(), "sslmode=verify-full sslrootcert="+testcert.New(t).CA); !strings.Contains(got, "unknown authority") {
		t.Errorf("with another authority: %s", got)
	}
	out, err := l.Session().Command(t, []string{"PGSSLMODE=require"}, "psql", "-X", "-c", `\conninfo`)
	if err != nil || !strings.Contains(out, "TLSv1.3") {
		t.Errorf("psql: %s, %v", out, err)
	}
	// What is sent in the clear behind the request must not count as sent by the client of the TLS connection (CVE-2021-3935).
	got, err := Greet(l.Pooler.Addr, append(AskTLS, StartupPacket(Version30, "user", AnyUser, "database", "transaction")...))
	Check(t, "plain text behind SSLRequest", got, err, "E[08P01] EOF")

	t.Run("renegotiation", func(t *testing.T) { renegotiates(t, l.Pooler.Addr) })

	l.Pooler.Edit(t, func(s string) string {
		return ReplaceLine(s, "client_tls_sslmode", "client_tls_sslmode = \"verify-ca\"\nclient_tls_ca_file = \""+a.CA+"\"")
	})
	began := time.Now()
	Must(t, l.Pooler.Signal(syscall.SIGHUP))
	Must(t, poll.Eventually(func() (bool, error) { return ask(t, l.Transaction(), "sslmode=disable") == "28000", nil }))
	if got := ask(t, l.Transaction(), "sslmode=require"); got != "28000" {
		t.Errorf("without a certificate: %s", got)
	}
	app := a.Issue("app", nil)
	if got := ask(t, l.Transaction(), "sslmode=require sslcert="+app.Cert+" sslkey="+app.Key); got != "100000" {
		t.Errorf("with a certificate: %s", got)
	}
	late := a.Issue("late", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), time.Unix(1e9, 0) })
	early := a.Issue("early", func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(time.Hour), time.Now().AddDate(1, 0, 0)
	})
	for _, c := range []testcert.Pair{late, early} {
		if got := ask(t, l.Transaction(), "sslmode=require sslcert="+c.Cert+" sslkey="+c.Key); got == "100000" {
			t.Errorf("a client was served with a certificate that is not valid now: %s", c.Cert)
		}
	}
	t.Logf("from the reload on: %s", time.Since(began))
}

// renegotiates checks that a client of TLS 1.2 that asks for a second handshake is refused: it costs a server far more than a client.
func renegotiates(t *testing.T, addr string) {
	t.Helper()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Fatal("there is no openssl")
	}
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "openssl", "s_client", "-connect", addr, "-starttls", "postgres", "-tls1_2")
	in, err := cmd.StdinPipe() // open until the server has ended it: a client whose input ends leaves by itself
	Must(t, err)
	defer in.Close()
	_, err = in.Write([]byte("R\n"))
	Must(t, err)
	out, err := cmd.CombinedOutput()
	if _, after, _ := strings.Cut(string(out), "RENEGOTIATING"); ctx.Err() != nil || !strings.Contains(after, "alert unexpected message") {
		t.Errorf("a client that renegotiates: %v\n%s", err, out)
	}
}

// A password is bound to the TLS connection that it is proved on, as drivers ask for it by default.
func TestChannelBinding(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", TLSLines("allow", testcert.New(t).Issue("localhost", nil), `auth_type = "scram-sha-256"`)...)
	const login = "password=any"
	for _, more := range []string{" sslmode=disable", " sslmode=require", " sslmode=require channel_binding=require", " sslmode=require channel_binding=disable"} {
		if got := ask(t, l.Transaction(), login+more); got != "100000" {
			t.Errorf("%s: %s", more, got)
		}
	}
	out, err := l.Transaction().Command(t, []string{"PGSSLMODE=require", "PGCHANNELBINDING=require"}, "psql", "-X", "-At", "-c", "SELECT 1")
	Check(t, "psql", strings.TrimSpace(out), err, "1")
}

// Handshakes that stop half-way hold up nobody, take no place of max_client_conn, and end with client_login_timeout, or earlier where there are too many.
func TestHandshakesThatStopHoldUpNobody(t *testing.T) {
	// Not parallel: its load would hold up the relays of the fleet tests.
	pair := testcert.New(t).Issue("localhost", nil)
	l := NewLab(t, "18", TLSLines("require", pair, `client_login_timeout = "5s"`, "max_client_conn = 5")...)
	before := l.Pooler.ResidentKiB(t)
	hello := append(AskTLS[:len(AskTLS):len(AskTLS)], "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"...)
	crowd := 2000 // more than may be logging in
	if Full {
		crowd = 10000
	}
	flood := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, Timeout: Patience}
	conns := make([]net.Conn, crowd)
	var g errgroup.Group
	g.SetLimit(8)
	for i := range conns {
		g.Go(func() (err error) {
			if conns[i], err = flood.Dial("tcp", l.Pooler.Addr); err != nil {
				return err
			}
			if _, err = conns[i].Write(hello[:len(AskTLS)]); err == nil {
				if _, err = conns[i].Read(make([]byte, 1)); err == nil {
					_, err = conns[i].Write(hello[len(AskTLS) : len(AskTLS)+i%12])
				}
			}
			return err
		})
	}
	Must(t, g.Wait())
	began := time.Now()
	if got := ask(t, l.Transaction(), "sslmode=require"); got != "100000" {
		t.Errorf("a good login beside them: %s", got)
	}
	t.Logf("a good login beside %d that stopped took %s; %d KiB for each", crowd, time.Since(began), (l.Pooler.ResidentKiB(t)-before)/crowd)
	for _, c := range conns {
		c.SetReadDeadline(time.Now().Add(Patience))
		if _, err := c.Read(make([]byte, 1)); err == nil || strings.Contains(err.Error(), "timeout") {
			t.Fatalf("a handshake that stopped is still open: %v", err)
		}
		c.Close()
	}
	healthyTLS := ask(t, l.Session(), "sslmode=require")
	Check(t, "afterwards", healthyTLS, nil, "100000")
}
