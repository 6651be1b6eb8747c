package tlsconf

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// isRoot reports whether a certificate names itself as its issuer. Like OpenSSL, it does not verify the self-signature.
func isRoot(c *x509.Certificate) bool {
	return sameDistinguishedName(c.RawSubject, c.RawIssuer) && matchesAuthorityKeyID(c.Extensions, c)
}

// buildChains returns the chains from a peer's certificate to a root CA of the bundle, or an error if there is none. The parameter sent has
// the peer's other certificates. A chain must not end at an intermediate CA of the bundle, because the root may have revoked that CA.
func (b *CABundle) buildChains(leaf *x509.Certificate, sent []*x509.Certificate) ([][]*x509.Certificate, error) {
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

// checkIssuer returns an error if OpenSSL would not choose issuer as the next certificate after c in a chain. OpenSSL prefers the
// certificates of the CA file to those that the peer sends, and once it has used the file it does not go back to the peer's. The error's
// text is written to follow the words "the certificate".
func (b *CABundle) checkIssuer(c, issuer *x509.Certificate, now time.Time) error {
	if c != issuer && isRoot(c) {
		return errors.New("has the same subject as its CA, and so counts as self-signed: give it another subject")
	}
	if !matchesAuthorityKeyID(c.Extensions, issuer) {
		return fmt.Errorf("has an authority key identifier that does not fit the certificate of %q", issuer.Subject)
	}
	listed := b.preferredIssuerCert(c, issuer, now)
	isListedCA := c.IsCA && slices.ContainsFunc(b.certificates, c.Equal)
	switch {
	case listed == nil && isListedCA:
		return fmt.Errorf("is in the CA file without its issuer: add %q", issuer.Subject)
	case listed != nil && !bytes.Equal(listed.RawSubjectPublicKeyInfo, issuer.RawSubjectPublicKeyInfo):
		return fmt.Errorf("does not tell %q from an earlier CA of the same name in the CA file: remove that CA, or issue the certificate with an authority key identifier", issuer.Subject)
	case listed != nil && !listed.Equal(issuer):
		return fmt.Errorf("is from %q, whose certificate with serial number %x in the CA file is not valid: remove that one", issuer.Subject, listed.SerialNumber)
	}
	return nil
}

// preferredIssuerCert returns the certificate in the CA file that OpenSSL takes for c's issuer, or nil. OpenSSL goes by the name, the kind
// of key and the authority key identifier, and tries no other candidate if the signature is wrong. Of several candidates, it prefers the
// first whose dates are valid.
func (b *CABundle) preferredIssuerCert(c, issuer *x509.Certificate, now time.Time) *x509.Certificate {
	var outdated *x509.Certificate
	for _, listed := range b.certificates {
		looksAlike := bytes.Equal(listed.RawSubject, issuer.RawSubject) && listed.PublicKeyAlgorithm == issuer.PublicKeyAlgorithm
		if !looksAlike || !matchesAuthorityKeyID(c.Extensions, listed) {
			continue
		}
		if now.After(listed.NotBefore) && now.Before(listed.NotAfter) {
			return listed
		}
		outdated = listed
	}
	return outdated
}

// MissingRootCAWarning returns a warning if the CA file has no root CA, and so cannot verify any client's certificate. Otherwise it returns
// "".
func MissingRootCAWarning(f Files) string {
	if f.CA == nil || slices.ContainsFunc(f.CA.certificates, isRoot) {
		return ""
	}
	return fmt.Sprintf("holds no root CA, so no certificate can be verified: add the certificate of %q", f.CA.certificates[0].Issuer)
}

// CAWithoutIssuerWarning returns a warning if the CA file has a CA without that CA's issuer, so that the certificates which the CA has issued
// are refused. Otherwise it returns "".
func CAWithoutIssuerWarning(f Files) string {
	if f.CA == nil {
		return ""
	}
	all := f.CA.certificates
	for _, ca := range all {
		// A cross-signed CA has several certificates. It is enough that the file has the issuer of one of them.
		isUsableCopy := func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, ca.RawSubject) && f.CA.hasIssuerOf(c) }
		if ca.IsCA && !slices.ContainsFunc(all, isUsableCopy) {
			return fmt.Sprintf("holds %q without its issuer, so its certificates are refused: add the certificate of %q", ca.Subject, ca.Issuer)
		}
	}
	return ""
}

func (b *CABundle) hasIssuerOf(c *x509.Certificate) bool {
	return isRoot(c) || slices.ContainsFunc(b.certificates, func(issuer *x509.Certificate) bool { return sameDistinguishedName(c.RawIssuer, issuer.RawSubject) })
}
