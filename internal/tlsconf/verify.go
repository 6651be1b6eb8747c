package tlsconf

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

// verifier judges a peer's certificate as OpenSSL does for PostgreSQL and libpq. Package x509 alone accepts more: it trusts an
// intermediate CA without its root, and ignores key usage, key sizes and revocation.
type verifier struct {
	cas     *Bundle
	lists   *revocations // nil without a CRL file
	purpose purpose
}

// verifyClient is a VerifyConnection of crypto/tls, which also runs for a resumed session.
func (v verifier) verifyClient(st tls.ConnectionState) error {
	if len(st.PeerCertificates) == 0 {
		return nil // The login decides whether this client needs a certificate.
	}
	if strings.ContainsRune(CommonName(st.PeerCertificates[0]), 0) {
		return refusal(st, errors.New("the common name contains a zero byte: issue the certificate again with a name in UTF-8"))
	}
	return v.verifyPeer(st)
}

// verifyPeer is a VerifyConnection of crypto/tls for a peer that has shown a certificate.
func (v verifier) verifyPeer(st tls.ConnectionState) error {
	now := time.Now()
	chains, err := v.cas.chains(st.PeerCertificates[0], st.PeerCertificates[1:])
	for _, chain := range chains {
		fault := v.checkChain(chain, now)
		if fault == nil {
			return nil
		}
		err = cmp.Or(err, fault)
	}
	return refusal(st, err)
}

func refusal(st tls.ConnectionState, why error) error {
	return &tls.CertificateVerificationError{UnverifiedCertificates: st.PeerCertificates, Err: why}
}

// checkChain checks every certificate from the peer's to the root, which is its own issuer and may have revoked itself.
func (v verifier) checkChain(chain []*x509.Certificate, now time.Time) error {
	for i, c := range chain {
		issuer := chain[min(i+1, len(chain)-1)]
		isCA := i > 0
		err := cmp.Or(v.purpose.check(c, isCA), checkKeySize(c), v.cas.checkIssuer(c, issuer, now), checkSubjects(c, chain[:i]))
		if err != nil {
			return fmt.Errorf("the certificate of %q %w", c.Subject, err)
		}
		if err := v.lists.check(c, issuer, now); err != nil {
			return err
		}
	}
	return nil
}

// RefusedSubject returns the subject of the certificate for which a handshake failed, or "" if it failed for another reason.
func RefusedSubject(err error) string {
	refused, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%.256s", refused.UnverifiedCertificates[0].Subject) // Anybody can send a subject of any length.
}
