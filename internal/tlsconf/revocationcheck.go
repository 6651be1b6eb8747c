package tlsconf

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// crlSet holds the certificate revocation lists of any number of CAs. A nil *crlSet checks nothing.
type crlSet struct{ newestFirst []*crl }

// parseCRLSet parses the lists of the CRL file, or returns nil if there is no CRL file. As in PostgreSQL, the lists in the CA file count
// too if there is a CRL file.
//
// A list that parses but cannot be used is no error here, because an error would leave the previous lists in force. Instead,
// checkRevocation refuses the certificates of that list's CA.
func parseCRLSet(f Files) (*crlSet, error) {
	if f.CRL == "" {
		return nil, nil
	}
	encoded := pemBlocks([]byte(f.CRL), crlPEMLabel)
	if encoded == nil && pemBlocks([]byte(f.CRL), certificateLabels...) == nil {
		return nil, errors.New("holds no list of revoked certificates in PEM form")
	}
	var lists []*crl
	for _, der := range slices.Concat(f.CA.crls, encoded) {
		list, err := parseCRL(der)
		if err != nil {
			return nil, err
		}
		lists = append(lists, list)
	}
	slices.SortStableFunc(lists, func(a, b *crl) int { return b.Signed.ThisUpdate.Compare(a.Signed.ThisUpdate) })
	return &crlSet{lists}, nil
}

// RevocationCheckError says that a peer's certificate was revoked, or that its revocation status cannot be determined.
type RevocationCheckError struct{ Reason string }

// Error is the reason.
func (e *RevocationCheckError) Error() string { return e.Reason }

// issuedBy returns the lists whose issuer has the name of ca, the newest first. It does not check their signatures.
func (r *crlSet) issuedBy(ca *x509.Certificate) []*crl {
	name := canonicalName(ca.RawSubject)
	return slices.DeleteFunc(slices.Clone(r.newestFirst), func(l *crl) bool { return !slices.Equal(l.issuer, name) })
}

// checkRevocation refuses a certificate that its issuer has revoked. As in PostgreSQL, it also refuses a certificate that no valid list
// covers.
func (r *crlSet) checkRevocation(c, issuer *x509.Certificate, now time.Time) error {
	if r == nil {
		return nil
	}
	if err := r.checkNotListed(c, issuer); err != nil {
		return err
	}
	covering := slices.DeleteFunc(r.issuedBy(issuer), func(l *crl) bool { return !l.scope.covers(c) })
	if err := checkHasValidCRL(covering, issuer, now); err != nil {
		return &RevocationCheckError{fmt.Sprintf("cannot check %q for revocation: %v", c.Subject, err)}
	}
	return nil
}

// checkNotListed refuses a certificate that is on a list of its issuer.
func (r *crlSet) checkNotListed(c, issuer *x509.Certificate) error {
	// All lists are searched. OpenSSL reads only one, which would miss a revocation in a delta CRL, or in a second list with the same date.
	for _, list := range r.issuedBy(issuer) {
		if when, listed := list.revoked[c.SerialNumber.String()]; listed && list.checkSignature(issuer) == nil {
			return &RevocationCheckError{fmt.Sprintf("the certificate of %q, serial number %x, was revoked on %s", c.Subject, c.SerialNumber, when.Format(day))}
		}
	}
	return nil
}

// checkHasValidCRL returns an error unless newestFirst has a valid list of ca. If the newest usable list has a bad signature, an older list
// does not take its place.
func checkHasValidCRL(newestFirst []*crl, ca *x509.Certificate, now time.Time) error {
	lists := slices.DeleteFunc(slices.Clone(newestFirst), func(l *crl) bool { return !matchesAuthorityKeyID(l.Signed.Extensions, ca) })
	if len(lists) == 0 {
		return fmt.Errorf("there is no list of %q in the CRL file that applies", ca.Subject)
	}
	err := lists[0].checkUsable(now)
	if i := slices.IndexFunc(lists, func(l *crl) bool { return l.checkUsable(now) == nil }); i >= 0 {
		err = lists[i].checkSignature(ca)
	}
	if err != nil {
		return fmt.Errorf("the revocation list (CRL) of %q %w", ca.Subject, err)
	}
	return nil
}

// CRLWarning returns a warning if a CA's certificates are refused because the CA has no valid CRL, or will be refused within an hour.
// Otherwise it returns "".
func CRLWarning(f Files, now time.Time) string {
	r, _ := parseCRLSet(f) // The caller has already reported any error.
	if r == nil {
		return ""
	}
	const notice = time.Hour
	soon := now.Add(notice)
	for _, list := range r.newestFirst {
		outlasts := func(l *crl) bool { return slices.Equal(l.issuer, list.issuer) && l.checkUsable(soon) == nil }
		if slices.ContainsFunc(r.newestFirst, outlasts) {
			continue
		}
		if err := list.checkUsable(now); err != nil {
			return fmt.Sprintf("holds a list of %q that %v: all certificates of that CA are refused", list.issuerName, err)
		}
		return fmt.Sprintf("holds a list of %q that expires on %s", list.issuerName, list.Signed.NextUpdate.Format(day))
	}
	for _, ca := range f.CA.certificates {
		if err := checkHasValidCRL(r.issuedBy(ca), ca, now); err != nil {
			return fmt.Sprintf("refuses all certificates of a CA, because %v", err)
		}
	}
	return ""
}

// NoRootHasValidCRL reports whether there is a CRL file in which no root CA has a valid list. Every client's certificate is refused then.
func NoRootHasValidCRL(f Files, now time.Time) bool {
	r, _ := parseCRLSet(f) // The caller has already reported any error.
	isUsableRoot := func(ca *x509.Certificate) bool { return isRoot(ca) && checkHasValidCRL(r.issuedBy(ca), ca, now) == nil }
	return r != nil && !slices.ContainsFunc(f.CA.certificates, isUsableRoot)
}
