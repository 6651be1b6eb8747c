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

func TestCommonName(t *testing.T) {
	t.Parallel()
	ca := testcert.New(t)
	for i, c := range []struct {
		by       *testcert.Authority
		name     string
		others   []string
		on, want bool
	}{{ca, "db", nil, true, true}, {ca, "x", []string{"db"}, true, true}, {ca, "db", nil, false, false}, {ca, "x", nil, true, false},
		{ca, "db", []string{"x"}, true, false}, {testcert.New(t), "db", nil, true, false}} {
		pair := c.by.Issue(c.name, func(x *x509.Certificate) { x.DNSNames, x.IPAddresses = c.others, nil })
		cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
		ln, failed := net.Listen("tcp", "127.0.0.1:0")
		k := Keeper{Make: Settings.ForServers}
		if err := errors.Join(err, failed, k.Apply(Settings{Mode: VerifyFull, CAFile: ca.CA, Protocols: "secure", Ciphers: "default", CommonName: c.on})); err != nil {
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
		if _, err := k.Secure(t.Context(), nc, "db", VerifyFull); (err == nil) != c.want {
			t.Errorf("case %d: %v", i, err)
		}
		nc.Close()
	}
}
