package auth

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"testing"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// shown is a connection on which a server has shown a certificate.
type shown struct {
	net.Conn
	certificate *x509.Certificate
}

func (s shown) ConnectionState() tls.ConnectionState {
	return tls.ConnectionState{PeerCertificates: []*x509.Certificate{s.certificate}}
}

// Logins to servers are bound to the certificate that was shown: who stands between can neither hand on our proof nor pretend that the server
// knows no channel binding.
func TestLoginsAreBound(t *testing.T) {
	ours, another := &x509.Certificate{Raw: []byte("a"), SignatureAlgorithm: x509.SHA256WithRSA}, &x509.Certificate{Raw: []byte("b"), SignatureAlgorithm: x509.SHA256WithRSA}
	unbound := &x509.Certificate{SignatureAlgorithm: x509.PureEd25519}
	for name, c := range map[string]struct {
		shown, bound *x509.Certificate // bound: the server's own; nil: it knows no channel binding
		stripped     bool
		want         string
	}{
		"bound": {ours, ours, false, ""}, "a server without it": {ours, nil, false, ""}, "a certificate without a hash": {unbound, ours, false, ""},
		"another certificate": {another, ours, false, "28000"}, "stripped": {ours, ours, true, "negotiation error"}, "stripped, another certificate": {another, ours, true, "negotiation error"},
	} {
		near, far := net.Pipe()
		e := NewExchange(SCRAM, "u", mustParse(t, "u", verifierOf(t, "p", []byte("sixteen bytes it"), 4)))
		if c.bound != nil {
			e.Bind(EndPoint(c.bound))
		}
		go func() {
			defer far.Close()
			out := e.Start(nil)
			if c.stripped {
				out = wire.AppendSASL(nil, []string{mechanism})
			}
			for !e.Done() {
				_, _ = far.Write(out)
				body, err := readPassword(far)
				if err != nil {
					return
				}
				if out, _, err = e.Step(nil, body); err != nil {
					_, _ = far.Write(wire.AppendError(nil, pgerr.As(err)))
					return
				}
			}
			_, _ = far.Write(wire.AppendAuthenticationOk(out))
		}()
		got, err := io.ReadAll(NewCredentials("u", "p").Login(near, shown{near, c.shown}))
		in := err == nil && len(got) > 0 && got[0] == wire.MsgAuthentication
		if in != (c.want == "") || !strings.Contains(string(got), c.want) || e.required != (name == "bound" || name == "another certificate") {
			t.Errorf("%s: %q, %v, bound %v", name, got, err, e.required)
		}
		near.Close()
	}
}

// insisting is a connection whose login has to be bound.
type insisting struct{ shown }

func (insisting) RequiresBinding() {}

// Where channel binding is required a server that avoids it hears nothing (the connection is nil), and the driver reads nothing.
func TestBindingIsRequired(t *testing.T) {
	t.Parallel()
	for _, said := range [][]byte{nil, wire.AppendAuthCleartext(nil), wire.AppendAuthMD5(nil, [4]byte{}), wire.AppendSASL(nil, []string{mechanism}),
		wire.AppendReadyForQuery(nil, wire.TxIdle), []byte("N\x00\x10\x00\x00")} {
		l := NewCredentials("u", "p").Login(bytes.NewReader(wire.AppendAuthenticationOk(said)), insisting{shown{nil, &x509.Certificate{SignatureAlgorithm: x509.SHA256WithRSA}}})
		for range 2 {
			if got, err := io.ReadAll(l); len(got) > 0 || err == nil || !strings.Contains(err.Error(), "channel binding") {
				t.Errorf("%q: %q, %v", said, got, err)
			}
		}
	}
}
