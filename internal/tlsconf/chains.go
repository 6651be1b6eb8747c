package tlsconf

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// isRoot reports whether a certificate names itself as its issuer. OpenSSL does not verify that signature either.
func isRoot(c *x509.Certificate) bool {
	return sameName(c.RawSubject, c.RawIssuer) && fitsAuthorityKey(c.Extensions, c)
}

// chains returns the ways from a peer's certificate to a root of the file, or an error if there is none. A chain must not end at an
// intermediate CA of the file, because its root may have revoked that CA.
func (b *Bundle) chains(leaf *x509.Certificate, sent []*x509.Certificate) ([][]*x509.Certificate, error) {
	opts := x509.VerifyOptions{Roots: b.roots, Intermediates: b.intermediates.Clone(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, c := range sent {
		opts.Intermediates.AddCert(c)
	}
	chains, err := withSubjectNames(leaf, slices.Concat(b.certificates, sent)).Verify(opts)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, fmt.Errorf("no chain leads from %q to a valid root CA in the CA file: %w", leaf.Subject, err)
	}
	return chains, err
}

// checkIssuer refuses a link of a chain that OpenSSL would not make. OpenSSL prefers the certificates of the file to those that the peer
// sends, and does not return to the peer's. The error continues the words "the certificate".
func (b *Bundle) checkIssuer(c, issuer *x509.Certificate, now time.Time) error {
	if c == issuer {
		return nil
	}
	if isRoot(c) {
		return errors.New("has the same subject as its CA, and so counts as self-signed: give it another subject")
	}
	if !fitsAuthorityKey(c.Extensions, issuer) {
		return fmt.Errorf("has an authority key identifier that does not fit the certificate of %q", issuer.Subject)
	}
	listed := b.preferredCopy(c, issuer, now)
	isListedCA := c.IsCA && slices.ContainsFunc(b.certificates, c.Equal)
	switch {
	case listed == nil && isListedCA:
		return fmt.Errorf("is in the CA file without its issuer: add %q", issuer.Subject)
	case listed != nil && !listed.Equal(issuer):
		return fmt.Errorf("is from %q, whose certificate with serial number %x in the CA file is not valid: remove that one", issuer.Subject, listed.SerialNumber)
	}
	return nil
}

// preferredCopy returns the file's certificate for the name and key of c's issuer, or nil. A renewed CA can have several, and then the
// first one whose dates are valid counts.
func (b *Bundle) preferredCopy(c, issuer *x509.Certificate, now time.Time) *x509.Certificate {
	var outdated *x509.Certificate
	for _, listed := range b.certificates {
		sameCA := bytes.Equal(listed.RawSubject, issuer.RawSubject) && bytes.Equal(listed.RawSubjectPublicKeyInfo, issuer.RawSubjectPublicKeyInfo)
		if !sameCA || !fitsAuthorityKey(c.Extensions, listed) {
			continue
		}
		if now.After(listed.NotBefore) && now.Before(listed.NotAfter) {
			return listed
		}
		outdated = listed
	}
	return outdated
}

// CAWarning says why a CA file verifies no client's certificate; "" if it can.
func CAWarning(f Files) string {
	if f.CA == nil || slices.ContainsFunc(f.CA.certificates, isRoot) {
		return ""
	}
	return fmt.Sprintf("holds no root CA, so no certificate can be verified: add the certificate of %q", f.CA.certificates[0].Issuer)
}

// IssuerWarning names a CA of the file whose certificates are refused because the file lacks that CA's issuer; "" if there is none.
func IssuerWarning(f Files) string {
	if f.CA == nil {
		return ""
	}
	all := f.CA.certificates
	for _, ca := range all {
		// A cross-signed CA has several certificates, and one of them with its issuer is enough.
		isUsableCopy := func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, ca.RawSubject) && f.CA.hasIssuerOf(c) }
		if ca.IsCA && !slices.ContainsFunc(all, isUsableCopy) {
			return fmt.Sprintf("holds %q without its issuer, so its certificates are refused: add the certificate of %q", ca.Subject, ca.Issuer)
		}
	}
	return ""
}

func (b *Bundle) hasIssuerOf(c *x509.Certificate) bool {
	return isRoot(c) || slices.ContainsFunc(b.certificates, func(issuer *x509.Certificate) bool { return sameName(c.RawIssuer, issuer.RawSubject) })
}
