package logins

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

func TestFallbackToPlainTextIsLogged(t *testing.T) {
	t.Parallel()
	a := testcert.New(t)
	g := StartGroup(t, Front{Lines: []string{`server_tls_sslmode = "prefer"`}})
	// OpenSSL accepts an extension that occurs twice, and Go does not.
	extension := pkix.Extension{Id: asn1.ObjectIdentifier{1, 2, 3, 4}, Value: []byte{5, 0}}
	OfferTLS(t, g.Node, a, a.Issue("localhost", func(c *x509.Certificate) { c.ExtraExtensions = []pkix.Extension{extension, extension} }))
	g.Pooler = StartPooler(t, g.Settings)
	g.Writes(g.Node)
	g.Logs("the connection is not encrypted", g.Node.Addr(), "duplicate extension")
}
