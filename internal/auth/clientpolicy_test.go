package auth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net/netip"
	"os"
	"os/user"
	"testing"

	"fencepost/internal/auth/hba"
	"fencepost/internal/pgerr"
)

// rulesFile is hba.Files for one text.
type rulesFile string

func (f rulesFile) Read(string) ([]byte, error)   { return []byte(f), nil }
func (f rulesFile) List(string) ([]string, error) { return nil, nil }

func accessOf(t *testing.T, rules, ident string) *ClientPolicy {
	t.Helper()
	r, problems := hba.Parse("hba", rulesFile(rules), nil)
	m, more := hba.ParseMaps("ident", rulesFile(ident))
	if len(problems)+len(more) > 0 {
		t.Fatal(problems, more)
	}
	return NewClientPolicy(SCRAM, r, m, nil)
}

func codeOrNone(e *pgerr.Error) string {
	if e == nil {
		return ""
	}
	return e.Code
}

// TestCertificates promises: where a rule asks for a certificate, nobody gets by without a valid one, nor with another user's.
func TestCertificates(t *testing.T) {
	a := accessOf(t, "hostssl a all all cert\nhostssl b all all scram-sha-256 clientcert=verify-ca\nhostssl c all all cert map=m clientname=DN\nhost all all all md5", `m "/^CN=(.*),O=x$" \1`)
	cert := func(name string) *x509.Certificate {
		raw, _ := asn1.Marshal(pkix.Name{CommonName: name, Organization: []string{"x"}}.ToRDNSequence())
		return &x509.Certificate{RawSubject: raw}
	}
	for _, c := range []struct {
		database string
		cert     *x509.Certificate
		method   Method
		want     string
	}{
		{"a", nil, Trust, "28000"}, {"a", cert("ann"), Trust, ""}, {"a", cert("bob"), Trust, "28000"}, {"a", cert(""), Trust, "28000"}, {"a", cert("ann\x00"), Trust, "28000"},
		{"b", nil, SCRAM, "28000"}, {"b", cert("bob"), SCRAM, ""}, {"c", cert("ann"), Trust, ""}, {"c", cert("bob"), Trust, "28000"}, {"d", nil, MD5, ""},
	} {
		d, refusal := a.RequirementsFor(hba.Client{User: "ann", Database: c.database, Addr: netip.IPv6Loopback(), TLS: true})
		if got := codeOrNone(a.CheckCertificate(d, c.cert, "ann")); refusal != nil || d.Method != c.method || got != c.want {
			t.Errorf("%s, %v: %v, %s", c.database, c.cert, d, got)
		}
	}
}

// TestPeer: the name that the operating system knows is compared, and nobody is let in where it says nothing.
func TestPeer(t *testing.T) {
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	a := accessOf(t, "local x all reject\nlocal all all peer", "")
	d, refusal := a.RequirementsFor(hba.Client{User: "u", Database: "d"})
	if refusal != nil || !d.NeedsPeerCheck {
		t.Fatal(d, refusal)
	}
	uid := uint32(os.Getuid())
	if a.CheckPeer(d, uid, true, me.Username) != nil || a.CheckPeer(d, uid, true, "another") == nil || a.CheckPeer(d, uid, false, me.Username) == nil || a.CheckPeer(d, 4_000_000_000, true, "") == nil {
		t.Error("the wrong people are let in")
	}
	if _, refusal := a.RequirementsFor(hba.Client{User: "u", Database: "x"}); codeOrNone(refusal) != "28000" {
		t.Errorf("rejected with %v", refusal)
	}
	if _, refusal := a.RequirementsFor(hba.Client{User: "u", Database: "d", Addr: netip.IPv6Loopback()}); codeOrNone(refusal) != "28000" {
		t.Errorf("no rule: %v", refusal)
	}
}

// The names are those that PostgreSQL compares; the distinguished one is the output of openssl x509 -nameopt RFC2253.
func TestSubject(t *testing.T) {
	t.Parallel()
	cn, dc := asn1.ObjectIdentifier{2, 5, 4, 3}, asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
	raw, _ := asn1.Marshal(pkix.RDNSequence{{{Type: cn, Value: "ann"}}, {{Type: dc, Value: "org"}}, {{Type: cn, Value: "#é,O=x "}}})
	if common, dn := subjectOf(&x509.Certificate{RawSubject: raw}); common != "ann" || dn != `CN=\#\C3\A9\,O=x\ ,DC=org,CN=ann` {
		t.Errorf("%s, %s", common, dn)
	}
}
