package fleets

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/testcert"
	. "fencepost/test/e2e"
)

// The other member goes on writing over the connections that it has.
func TestMemberRestartsAfterThePrimarysCertificateExpired(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2})
	ca := testcert.New(t)
	OfferTLS(t, l.Primary().Node, ca, ca.Issue("localhost", func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	}))
	OfferTLS(t, l.Servers[1].Node, ca, ca.Issue("localhost", nil))
	m := l.Members[0]
	Must(t, m.Stop())
	verifying := fmt.Sprintf("[fencepost]\nserver_tls_sslmode = 'verify-ca'\nserver_tls_ca_file = %q", ca.CA)
	Must(t, m.Rewrite(strings.Replace(File(t, m.File), "[fencepost]", verifying, 1)))
	Must(t, m.Start(t.Context()))
	page := LeadsWith(t, m.Fencepost, "Shard main has a primary that m2 can use and that member cannot, because TLS")
	first, _, _ := strings.Cut(page, "\n\n")
	Mentions(t, "the first finding", first, "certificate has expired", "1. Renew", "Promote nothing")
	Same(t, "it advises a promotion", strings.Contains(page, "promote a standby"), false)
}

func TestOthersAdviseToRenewAMembersCertificate(t *testing.T) {
	t.Parallel()
	pair := testcert.New(t).Issue("localhost", func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	})
	settings := fmt.Sprintf("[fencepost]\nclient_tls_sslmode = 'allow'\nclient_tls_cert_file = %q\nclient_tls_key_file = %q", pair.Cert, pair.Key)
	l := StartFleet(t, fleet.Config{Change: onSecond(t, settings)})
	l.Members[1].Tolerate("expired")
	for range 3 {
		_, err := tls.Dial("tcp", l.Members[1].Addr, &tls.Config{NextProtos: []string{"postgresql"}})
		Mentions(t, "the client's error", fmt.Sprint(err), "certificate")
	}
	othersLeadWith(t, l, "On m2: ", "1. Renew the certificate in client_tls_cert_file on the machine of member m2")
}
