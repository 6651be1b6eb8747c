package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/testcert"
)

// What crypto/tls can do is taken, in PgBouncer's words; what it cannot is refused with a sentence.
func TestWhatIsTaken(t *testing.T) {
	for list, want := range map[string][2]uint16{
		"secure": {tls.VersionTLS12, tls.VersionTLS13}, "all": {tls.VersionTLS10, tls.VersionTLS13}, "tlsv1.3": {tls.VersionTLS13, tls.VersionTLS13},
		"tlsv1.3, tlsv1.2": {tls.VersionTLS12, tls.VersionTLS13}, "tlsv1.1,tlsv1.3": {}, "sslv3": {}, ",": {},
	} {
		least, most, err := Protocols(list)
		if least != want[0] || most != want[1] || (err != nil) != (want[0] == 0) {
			t.Errorf("protocols %q: %x to %x, %v", list, least, most, err)
		}
	}
	for list, want := range map[string][]uint16{
		"default": nil, "ECDHE-RSA-AES128-GCM-SHA256": {tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
		"ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-CHACHA20-POLY1305": {tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256},
	} {
		if got, err := Ciphers(list); err != nil || !slices.Equal(got, want) {
			t.Errorf("ciphers %q: %x, %v", list, got, err)
		}
	}
	for _, list := range []string{"HIGH:!aNULL", "AES128-GCM-SHA256:", "TLS_AES_128_GCM_SHA256", "NULL-MD5"} {
		if _, err := Ciphers(list); err == nil {
			t.Errorf("ciphers %q were taken", list)
		}
	}
	if _, err := Curves("brainpoolP256r1"); err == nil {
		t.Error("a curve that crypto/tls does not have was taken")
	}
}

// A certificate that changes is taken when it is whole and its key is there; until then the old one stays, and one error names the file.
func TestCertificatesChange(t *testing.T) {
	a := testcert.New(t)
	pair := a.Issue("proxy", nil)
	k := Keeper{Make: Settings.ForClients}
	s := Settings{Mode: Require, CertFile: pair.Cert, KeyFile: pair.Key}
	if err := k.Apply(s); err != nil {
		t.Fatal(err)
	}
	first := k.Config()
	if err := k.Apply(s); err != nil || k.Config() != first {
		t.Errorf("applied twice: another configuration, %v", err)
	}
	a.Issue("proxy", nil)
	if changed, err := k.Refresh(); !changed || err != nil || k.Config() == first {
		t.Errorf("a new certificate: changed %v, %v", changed, err)
	}
	second := k.Config()
	whole, err := os.ReadFile(pair.Cert)
	if err != nil {
		t.Fatal(err)
	}
	for _, spoil := range []func() error{
		func() error { return os.WriteFile(pair.Cert, whole[:len(whole)/2], 0o644) },
		func() error { return os.Remove(pair.Cert) },
	} {
		if err := spoil(); err != nil {
			t.Fatal(err)
		}
		var told []string
		for range 4 {
			if _, err := k.Refresh(); err != nil {
				told = append(told, err.Error())
			}
		}
		if len(told) != 1 || !strings.HasPrefix(told[0], "cert_file: ") || k.Config() != second {
			t.Errorf("told %q", told)
		}
	}
	if err := os.WriteFile(pair.Cert, whole, 0o644); err != nil {
		t.Fatal(err)
	}
	if changed, err := k.Refresh(); changed || err != nil || k.Config() != second {
		t.Errorf("the old one again: changed %v, %v", changed, err)
	}
}

func TestExpiry(t *testing.T) {
	a := testcert.New(t)
	for name, test := range map[string]struct {
		from, to time.Duration
		want     string
	}{
		"valid": {-time.Hour, 1000 * time.Hour, ""}, "expired": {-2 * time.Hour, -time.Hour, "expired on"},
		"soon": {-time.Hour, 24 * time.Hour, "expires on"}, "early": {time.Hour, 1000 * time.Hour, "not valid before"},
	} {
		now := time.Now()
		pair := a.Issue(name, func(c *x509.Certificate) { c.NotBefore, c.NotAfter = now.Add(test.from), now.Add(test.to) })
		s := Settings{Mode: Allow, CertFile: pair.Cert, KeyFile: pair.Key}
		files, err := s.Read()
		if err != nil {
			t.Fatal(err)
		}
		c, err := s.ForClients(files)
		if got := Expiry(c, now); err != nil || !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// What is wrong with further certificates and lists of revoked ones is said of their setting.
func TestMoreFiles(t *testing.T) {
	a, other := testcert.New(t), testcert.New(t)
	pair := a.Issue("localhost", nil)
	alone := a.Issue("alone", nil)
	if err := os.Remove(alone.Key); err != nil {
		t.Fatal(err)
	}
	s := Settings{Mode: Require, KeyFile: pair.Key, CertFile: pair.Cert, CAFile: a.CA}
	for want, change := range map[string]func(*Settings){
		"more_certs: " + alone.Cert + " holds no key":               func(s *Settings) { s.More = Join([]string{pair.Cert, alone.Cert}) },
		"more_certs: number 1: failed to find certificate PEM data": func(s *Settings) { s.More = pair.Key },
		"crl_file: holds no list of revoked certificates":           func(s *Settings) { s.CRLFile = pair.Key },
		"crl_file: must be set together with ca_file":               func(s *Settings) { s.CRLFile, s.CAFile = a.Revoke(time.Now()), "" },
	} {
		wrong := s
		change(&wrong)
		files, err := wrong.Read()
		if err == nil {
			_, err = wrong.ForClients(files)
		}
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}

	// Another authority's list does not help.
	text, err := os.ReadFile(other.Revoke(time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	lists, err := parseCRLSet(Files{CRL: string(text), CA: &CABundle{}})
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	chains, err := leaf.Leaf.Verify(x509.VerifyOptions{Roots: a.Pool})
	if err != nil {
		t.Fatal(err)
	}
	if err := lists.checkRevocation(chains[0][0], chains[0][1], time.Now()); ReasonOf(err) != Revoked || !strings.Contains(err.Error(), "there is no list") {
		t.Error(err)
	}
}
