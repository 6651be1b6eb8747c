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

// verifier checks a peer's certificate as OpenSSL does for PostgreSQL and libpq. Package x509 alone accepts more: it trusts an intermediate
// CA without its root, and ignores key usage, key sizes and revocation.
type verifier struct {
	cas     *CABundle
	crls    *crlSet // nil without a CRL file
	purpose *purpose
}

// ServerChainVerifier returns a function for tls.Config.VerifyConnection that verifies a server as verify-ca does. It is for connections
// whose other TLS settings come from a driver.
func ServerChainVerifier(caFile string) (func(tls.ConnectionState) error, error) {
	cas, err := readBundle(caFile)
	if err != nil {
		return nil, fmt.Errorf("%s %w", caFile, err)
	}
	return verifier{cas: cas, purpose: &serverPurpose}.verify, nil
}

// verifyClient is verify for a client, which may have shown no certificate.
func (v verifier) verifyClient(st tls.ConnectionState) error {
	if len(st.PeerCertificates) == 0 {
		return nil // The login decides whether this client needs a certificate.
	}
	if strings.ContainsRune(CommonName(st.PeerCertificates[0]), 0) {
		return verificationError(st, errors.New("the common name contains a zero byte: issue the certificate again with a name in UTF-8"))
	}
	return v.verify(st)
}

// verify accepts a peer if one of its chains passes. It is meant for tls.Config.VerifyConnection, which also runs for a resumed session.
func (v verifier) verify(st tls.ConnectionState) error {
	chains, err := v.cas.buildChains(st.PeerCertificates[0], st.PeerCertificates[1:])
	for _, chain := range chains {
		fault := v.checkChain(chain, time.Now())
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

// checkChain checks every certificate of a chain, from the peer's up to the root. The root is its own issuer, and may have revoked itself.
func (v verifier) checkChain(chain []*x509.Certificate, now time.Time) error {
	for i, c := range chain {
		issuer := chain[min(i+1, len(chain)-1)]
		isCA := i > 0
		err := cmp.Or(v.purpose.check(c, isCA), checkKeySize(c), checkSubjectConstraints(c, chain[:i]))
		if isRootCA := isCA && c == issuer; !isRootCA { // OpenSSL also looks up a peer's self-signed certificate, as its own issuer.
			err = cmp.Or(err, v.cas.checkIssuer(c, issuer, now))
		}
		if err != nil {
			return fmt.Errorf("the certificate of %q %w", c.Subject, err)
		}
		if err := v.crls.checkRevocation(c, issuer, now); err != nil {
			return err
		}
	}
	return nil
}

// IsCertificateRefused reports whether a handshake has failed because Fencepost does not accept the peer's certificate.
func IsCertificateRefused(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError))
}

// RejectedCertSubject returns the subject of the certificate for which a handshake failed, or "" if it failed for another reason.
func RejectedCertSubject(err error) string {
	refused, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%.256s", refused.UnverifiedCertificates[0].Subject) // Anybody can send a subject of any length.
}
