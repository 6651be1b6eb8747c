package tlsconf

import (
	"crypto/tls"
	"testing"

	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
)

// PostgreSQL 18 accepts X25519 and P-256 by default, and asks for another ClientHello if the first has a key share for neither.
// Go sends one for X25519 only with the godebug line in go.mod.
func TestFirstHelloSuitsPostgreSQL18(t *testing.T) {
	t.Parallel()
	pair := testcert.New(t).Issue("db", nil)
	server := &tls.Config{
		Certificates:     []tls.Certificate{try.Get(tls.LoadX509KeyPair(pair.Cert, pair.Key))},
		CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256},
	}
	state, err := meet(try.Get(Settings{Mode: Require}.ForServers(Files{})), server)
	if err != nil {
		t.Fatal(err)
	}
	if state.HelloRetryRequest {
		t.Errorf("the handshake with %s has taken an extra round trip", state.CurveID)
	}
}
