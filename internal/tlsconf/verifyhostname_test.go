package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"

	"fencepost/internal/wire"
	"fencepost/soak/rig/testcert"
)

// The rules are those of "SSL Support" in the manual of libpq. OpenSSL also applies name constraints to a common name.
func TestNamesAsInLibpq(t *testing.T) {
	t.Parallel()
	ca, unknown := testcert.New(t), testcert.New(t)
	constrained := testcert.NewConstrained(t, "example.org")
	other := []net.IP{net.IPv4(10, 0, 0, 2)}
	for i, c := range []struct {
		by, trusted      *testcert.Authority
		host, commonName string
		names            []string
		addresses        []net.IP
		want             bool
	}{
		{ca, ca, "db", "DB", nil, nil, true},
		{ca, ca, "db", "x", []string{"db"}, nil, true},
		{ca, ca, "db", "db", nil, other, true},
		{ca, ca, "db.example.org", "*.example.org", nil, nil, true},
		{ca, ca, "10.0.0.1", "10.0.0.1", []string{"db"}, nil, true},
		{ca, ca, "10.0.0.1", "x", []string{"10.0.0.1"}, other, true},
		{constrained, constrained, "db.example.org", "db.example.org", nil, nil, true},
		{ca, ca, "db", "x", nil, nil, false},
		{ca, ca, "", "", nil, nil, false},
		{ca, ca, "db", "db", []string{"x"}, nil, false},
		{ca, ca, "a.db.example.org", "*.example.org", nil, nil, false},
		{ca, ca, "10.0.0.1", "10.0.0.1", nil, other, false},
		{ca, ca, "db.example.org.", "x", []string{"db.example.org"}, nil, false},
		{ca, ca, "db.example.org.", "*.example.org", nil, nil, false},
		{ca, ca, "::1", "0:0:0:0:0:0:0:1", nil, nil, false},
		{unknown, ca, "db", "db", nil, nil, false},
		{constrained, constrained, "db.example.com", "db.example.com", nil, nil, false},
	} {
		pair := c.by.Issue("server", func(x *x509.Certificate) {
			x.Subject.CommonName, x.DNSNames, x.IPAddresses = c.commonName, c.names, c.addresses
		})
		cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
		ln, failed := net.Listen("tcp", "127.0.0.1:0")
		k := Keeper{Make: Settings.ForServers}
		if err := errors.Join(err, failed, k.Apply(Settings{Mode: VerifyFull, CAFile: c.trusted.CA})); err != nil {
			t.Fatal(err)
		}
		go func() { // the client judges
			defer ln.Close()
			if s, err := ln.Accept(); err == nil {
				defer s.Close()
				_, _ = io.ReadFull(s, make([]byte, 8))
				_, _ = s.Write([]byte{wire.EncryptionAccepted})
				_ = tls.Server(s, &tls.Config{Certificates: []tls.Certificate{cert}}).Handshake()
			}
		}()
		nc, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := k.Secure(t.Context(), nc, c.host, VerifyFull); (err == nil) != c.want {
			t.Errorf("case %d: %v", i, err)
		}
		nc.Close()
	}
}
