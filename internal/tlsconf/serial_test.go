package tlsconf

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
	"net"
	"testing"
)

// libpq accepts a negative serial number. Go does so only with the godebug line in go.mod.
func TestNegativeSerialNumber(t *testing.T) {
	t.Parallel()
	public, private, keyErr := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7f112233)}
	der, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	cfg, cfgErr := Settings{Mode: Require}.ForServers(Files{})
	if err := errors.Join(keyErr, certErr, cfgErr); err != nil {
		t.Fatal(err)
	}
	der = bytes.Replace(der, []byte{0x7f, 0x11, 0x22, 0x33}, []byte{0xff, 0x11, 0x22, 0x33}, 1)
	ln, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() { // the client judges
		if s, err := ln.Accept(); err == nil {
			defer s.Close()
			_, _ = s.Read(make([]byte, 1))
		}
	}()
	nc, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if err := tls.Client(nc, cfg).HandshakeContext(t.Context()); err != nil {
		t.Error(err)
	}
}
