package tlsconf

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// revocations are lists of revoked certificates, of any number of CAs. A nil pointer checks nothing.
type revocations struct{ newestFirst []*crl }

// parseRevocations reads the lists of the CRL file; nil without that file. As in PostgreSQL, lists in the CA file then count too.
// A list that cannot be used is no error here, because the lists from before would stay in force. It makes check refuse its CA's certificates.
func parseRevocations(f Files) (*revocations, error) {
	if f.CRL == "" {
		return nil, nil
	}
	encoded := pemBlocks([]byte(f.CRL), listLabel)
	if encoded == nil && pemBlocks([]byte(f.CRL), certificateLabels...) == nil {
		return nil, errors.New("holds no list of revoked certificates in PEM form")
	}
	var lists []*crl
	for _, der := range slices.Concat(f.CA.lists, encoded) {
		list, err := parseList(der)
		if err != nil {
			return nil, err
		}
		lists = append(lists, list)
	}
	slices.SortStableFunc(lists, func(a, b *crl) int { return b.Signed.ThisUpdate.Compare(a.Signed.ThisUpdate) })
	return &revocations{lists}, nil
}

// RevokedError says that a peer's certificate was revoked, or that nobody knows whether it was.
type RevokedError struct{ Reason string }

// Error is the reason.
func (e *RevokedError) Error() string { return e.Reason }

// of returns the lists that have a CA's name, the newest first.
func (r *revocations) of(ca *x509.Certificate) []*crl {
	name := canonicalName(ca.RawSubject)
	return slices.DeleteFunc(slices.Clone(r.newestFirst), func(l *crl) bool { return !slices.Equal(l.issuer, name) })
}

// check refuses a certificate that its issuer has revoked. As in PostgreSQL, it also refuses one for which there is no valid list.
func (r *revocations) check(c, issuer *x509.Certificate, now time.Time) error {
	if r == nil {
		return nil
	}
	if err := r.checkListed(c, issuer); err != nil {
		return err
	}
	covering := slices.DeleteFunc(r.of(issuer), func(l *crl) bool { return !l.scope.covers(c) })
	if err := checkCurrent(covering, issuer, now); err != nil {
		return &RevokedError{fmt.Sprintf("cannot check %q for revocation: %v", c.Subject, err)}
	}
	return nil
}

// checkListed refuses a certificate that is on a list of its issuer.
func (r *revocations) checkListed(c, issuer *x509.Certificate) error {
	// OpenSSL reads only one list. That would miss a revocation in a delta CRL, or in a second list with the same date.
	for _, list := range r.of(issuer) {
		if when, listed := list.revoked[c.SerialNumber.String()]; listed && list.checkSignature(issuer) == nil {
			return &RevokedError{fmt.Sprintf("the certificate of %q, serial number %x, was revoked on %s", c.Subject, c.SerialNumber, when.Format(day))}
		}
	}
	return nil
}

// checkCurrent says why a CA has no valid list among these. If the newest usable one has a bad signature, an older list does not take its place.
func checkCurrent(newestFirst []*crl, ca *x509.Certificate, now time.Time) error {
	lists := slices.DeleteFunc(slices.Clone(newestFirst), func(l *crl) bool { return !fitsAuthorityKey(l.Signed.Extensions, ca) })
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

// ListWarning says which CA's certificates are refused for want of a valid list, or will be within an hour; "" if none.
func ListWarning(f Files, now time.Time) string {
	r, _ := parseRevocations(f) // The caller has reported an error before.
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
		if err := checkCurrent(r.of(ca), ca, now); err != nil {
			return fmt.Sprintf("refuses all certificates of a CA, because %v", err)
		}
	}
	return ""
}

// LacksRootList reports whether there is a CRL file in which no root CA has a valid list. Every client's certificate is refused then.
func LacksRootList(f Files, now time.Time) bool {
	r, _ := parseRevocations(f) // The caller has reported an error before.
	isUsableRoot := func(ca *x509.Certificate) bool { return isRoot(ca) && checkCurrent(r.of(ca), ca, now) == nil }
	return r != nil && !slices.ContainsFunc(f.CA.certificates, isUsableRoot)
}
