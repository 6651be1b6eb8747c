package auth

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"io"
)

// EndPoint is the channel binding tls-server-end-point (RFC 5929, 4.1) of a server's certificate: its hash, with the hash function
// of its signature, or SHA-256 in place of MD5 and SHA-1. nil where the signature has none of its own, as Ed25519 and ML-DSA.
func EndPoint(server *x509.Certificate) []byte {
	var h crypto.Hash
	switch server.SignatureAlgorithm {
	case x509.MD5WithRSA, x509.SHA1WithRSA, x509.DSAWithSHA1, x509.ECDSAWithSHA1,
		x509.SHA256WithRSA, x509.DSAWithSHA256, x509.ECDSAWithSHA256, x509.SHA256WithRSAPSS:
		h = crypto.SHA256
	case x509.SHA384WithRSA, x509.ECDSAWithSHA384, x509.SHA384WithRSAPSS:
		h = crypto.SHA384
	case x509.SHA512WithRSA, x509.ECDSAWithSHA512, x509.SHA512WithRSAPSS:
		h = crypto.SHA512
	default:
		return nil
	}
	sum := h.New()
	sum.Write(server.Raw)
	return sum.Sum(nil)
}

// binding is how we tie our proof to the connection to a server, as libpq does by default.
type binding struct {
	mechanism string
	header    string // GS2 header (RFC 5802, 7)
	hash      []byte // of the certificate that we were shown
}

// bindingFor chooses by the connection that answers go to, a *tls.Conn where it speaks TLS, and by what the server offers. Where it offers no
// channel binding although we could bind, it hears so: a server that did offer it, to somebody in between, ends the login then.
func bindingFor(answers io.Writer, plus bool) binding {
	secured, ok := answers.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return binding{mechanism: mechanism, header: "n,,"}
	}
	var hash []byte
	if shown := secured.ConnectionState().PeerCertificates; len(shown) > 0 {
		hash = EndPoint(shown[0])
	}
	switch {
	case hash == nil:
		return binding{mechanism: mechanism, header: "n,,"}
	case !plus:
		return binding{mechanism: mechanism, header: "y,,"}
	}
	return binding{mechanism: mechanismPlus, header: "p=tls-server-end-point,,", hash: hash}
}

// proof is the attribute c of our last message.
func (b binding) proof() string {
	return "c=" + base64.StdEncoding.EncodeToString(append([]byte(b.header), b.hash...))
}
