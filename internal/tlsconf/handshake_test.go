package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/memconn"
)

// meet runs a handshake of two configurations, and returns the client's view of it.
func meet(client, server *tls.Config) (tls.ConnectionState, error) {
	near, far := memconn.Pipe(64 << 10)
	defer near.Close()
	go func() {
		s := tls.Server(far, server)
		_ = s.Handshake() // the client hears of a failure
		s.Close()
	}()
	client.ServerName = "db"
	c := tls.Client(near, client)
	_, err := io.ReadAll(c)
	return c.ConnectionState(), err
}

// Each side refuses the bad certificates that its mode looks at, and a good client resumes its session.
func TestBadCertificates(t *testing.T) {
	t.Parallel()
	a, stranger, now := testcert.New(t), testcert.New(t), time.Now()
	issue := func(name string, from, to time.Duration) testcert.Pair {
		return a.Issue(name, func(c *x509.Certificate) {
			c.DNSNames, c.NotBefore, c.NotAfter = []string{"db"}, now.Add(from*time.Hour), now.Add(to*time.Hour)
		})
	}
	good, revoked, lists := issue("good", -1, 9), issue("revoked", -1, 9), filepath.Join(t.TempDir(), "lists")
	older := try.Get(os.ReadFile(a.Revoke(now.Add(9 * time.Hour))))
	try.To(os.WriteFile(lists, append(older, try.Get(os.ReadFile(a.Revoke(now.Add(9*time.Hour), revoked)))...), 0o600))
	side := func(build func(Settings, Files) (*tls.Config, error), mode Mode, own testcert.Pair) *tls.Config {
		s := Settings{Mode: mode, CertFile: own.Cert, KeyFile: own.Key, CAFile: a.CA, CRLFile: lists}
		return try.Get(build(s, try.Get(s.Read())))
	}
	for name, pair := range map[string]testcert.Pair{"good": good, "wrong host": a.Issue("other", nil), "expired": issue("late", -2, -1), "early": issue("early", 8, 9),
		"revoked by the second list": revoked, "a stranger's": stranger.Issue("db", nil), "self-signed": {Cert: stranger.CA, Key: filepath.Join(filepath.Dir(stranger.CA), "ca.key")}} {
		valid := name == "good" || name == "wrong host"
		for mode, want := range map[Mode]bool{Require: true, VerifyCA: valid, VerifyFull: name == "good"} {
			if _, err := meet(side(Settings.ForServers, mode, good), side(Settings.ForClients, Require, pair)); (err == nil) != want {
				t.Errorf("a server's certificate, %s, %s: %v", name, mode, err)
			}
		}
		client, server := side(Settings.ForServers, Require, pair), side(Settings.ForClients, VerifyCA, good)
		client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		for _, again := range []bool{false, true} {
			if st, err := meet(client, server); (err == nil) != valid || st.DidResume != (valid && again) {
				t.Errorf("a client's certificate, %s: %v, resumed %v", name, err, st.DidResume)
			}
		}
	}
}

// A file that is cut anywhere but between two blocks is refused.
func TestTruncatedFiles(t *testing.T) {
	t.Parallel()
	s := Settings{Mode: VerifyCA, CAFile: testcert.New(t).CA}
	one := try.Get(os.ReadFile(s.CAFile))
	n := len(one)
	for size, want := range map[int]bool{0: false, n / 2: false, n - 1: true, n: true, n + 3: false, n + 20: false, 2*n - 3: false, 2 * n: true} {
		try.To(os.WriteFile(s.CAFile, slices.Concat(one, one)[:size], 0o600))
		if _, err := s.Read(); (err == nil) != want {
			t.Errorf("%d of %d bytes: %v", size, 2*n, err)
		}
	}
}

// With prefer, and with no stricter mode, a server that wants a certificate we lack is tried in plain text.
func TestPreferAfterAnAlert(t *testing.T) {
	t.Parallel()
	pair := testcert.New(t).Issue("db", nil)
	server := &tls.Config{Certificates: []tls.Certificate{try.Get(tls.LoadX509KeyPair(pair.Cert, pair.Key))}, ClientAuth: tls.RequireAnyClientCert}
	for _, mode := range []Mode{Prefer, Require} {
		k := &Keeper{Make: Settings.ForServers}
		try.To(k.Apply(Settings{Mode: mode}))
		if err := k.Login(func(m Mode) (err error) {
			if m != Disable {
				_, err = meet(k.Config(), server)
			}
			return err
		}); (err == nil) != (mode == Prefer) {
			t.Errorf("%s: %v", mode, err)
		}
	}
}
