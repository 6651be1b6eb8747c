package tlsconf

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// verifier checks a peer's certificate. verifyClient and verifyServer are meant for tls.Config.VerifyConnection, which also runs for a
// resumed session.
type verifier struct {
	cas  *CABundle
	crls *crlSet // nil without a CRL file
}

// verifyClient checks a client's certificate as OpenSSL does for PostgreSQL. Package x509 alone accepts more: it trusts an intermediate CA
// without its root, and ignores key usage, key sizes and revocation.
func (v verifier) verifyClient(st tls.ConnectionState) error {
	if len(st.PeerCertificates) == 0 {
		return nil // The login decides whether this client needs a certificate.
	}
	if strings.ContainsRune(CommonName(st.PeerCertificates[0]), 0) {
		return verificationError(st, errors.New("the common name contains a zero byte: issue the certificate again with a name in UTF-8"))
	}
	chains, err := v.cas.buildChains(st.PeerCertificates[0], st.PeerCertificates[1:])
	if err != nil {
		return verificationError(st, err)
	}
	return checkAnyChain(st, chains, v.checkClientChain)
}

// verifyServer checks a server's certificate. It trusts every certificate of the CA file, with or without its root, unless it was revoked.
// The stricter rules of libpq would keep working installations from connecting to their servers.
func (v verifier) verifyServer(st tls.ConnectionState) error {
	opts := x509.VerifyOptions{Roots: v.cas.all, Intermediates: x509.NewCertPool()}
	for _, between := range st.PeerCertificates[1:] {
		opts.Intermediates.AddCert(between)
	}
	chains, err := withSubjectNames(st.PeerCertificates[0], nil).Verify(opts)
	if err != nil {
		return verificationError(st, err)
	}
	return checkAnyChain(st, chains, v.checkServerChain)
}

// checkAnyChain accepts a peer if one of its chains passes.
func checkAnyChain(st tls.ConnectionState, chains [][]*x509.Certificate, check func([]*x509.Certificate, time.Time) error) (err error) {
	for _, chain := range chains {
		fault := check(chain, time.Now())
		if fault == nil {
			return nil
		}
		err = cmp.Or(err, fault)
	}
	return verificationError(st, err)
}

func verificationError(st tls.ConnectionState, why error) error {
	return &tls.CertificateVerificationError{UnverifiedCertificates: st.PeerCertificates, Err: why}
}

// checkClientChain checks every certificate of a chain, from the client's up to the root. The root is its own issuer, and may have revoked
// itself.
func (v verifier) checkClientChain(chain []*x509.Certificate, now time.Time) error {
	for i, c := range chain {
		issuer := chain[min(i+1, len(chain)-1)]
		isCA := i > 0
		err := cmp.Or(checkClientKeyUsage(c, isCA), checkKeySize(c), v.cas.checkIssuer(c, issuer, now), checkSubjectConstraints(c, chain[:i]))
		if err != nil {
			return fmt.Errorf("the certificate of %q %w", c.Subject, err)
		}
		if err := v.crls.checkRevocation(c, issuer, now); err != nil {
			return err
		}
	}
	return nil
}

func (v verifier) checkServerChain(chain []*x509.Certificate, now time.Time) error {
	for i, issuer := range chain[1:] {
		if err := v.crls.checkRevocation(chain[i], issuer, now); err != nil {
			return err
		}
	}
	return v.checkAnchorNotRevoked(chain[len(chain)-1], v.cas.certificates)
}

// checkAnchorNotRevoked refuses c, a certificate of the CA file, if a CRL lists c or one of the CAs above c. It looks for those CAs in cas.
func (v verifier) checkAnchorNotRevoked(c *x509.Certificate, cas []*x509.Certificate) error {
	i := slices.IndexFunc(cas, func(ca *x509.Certificate) bool {
		return bytes.Equal(c.RawIssuer, ca.RawSubject) && matchesAuthorityKeyID(c.Extensions, ca)
	})
	if v.crls == nil || i < 0 {
		return nil
	}
	others := slices.Concat(cas[:i], cas[i+1:]) // CAs may sign each other, so each is used only once.
	return cmp.Or(v.crls.checkNotListed(c, cas[i]), v.checkAnchorNotRevoked(cas[i], others))
}

// RejectedCertSubject returns the subject of the certificate for which a handshake failed, or "" if it failed for another reason.
func RejectedCertSubject(err error) string {
	refused, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%.256s", refused.UnverifiedCertificates[0].Subject) // Anybody can send a subject of any length.
}
