package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

// revocations are lists of revoked certificates, of any number of authorities.
type revocations []*x509.RevocationList

// parseRevocations reads lists in PEM form; nil for none.
func parseRevocations(text string) (all revocations, err error) {
	for rest := []byte(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "X509 CRL" {
			continue
		}
		list, err := x509.ParseRevocationList(block.Bytes)
		if err != nil {
			return nil, err
		}
		all = append(all, list)
	}
	if text != "" && all == nil {
		return nil, errors.New("holds no list of revoked certificates in PEM form")
	}
	return all, nil
}

// RevokedError says that a peer's certificate was revoked, or that nobody knows whether it was.
type RevokedError struct{ Reason string }

// Error is the reason.
func (e *RevokedError) Error() string { return e.Reason }

// check looks for the certificates between a peer's, which is included, and a root. As in PostgreSQL each authority needs a list that has not
// run out: without one a certificate counts as revoked. One chain without fault is enough.
func (r revocations) check(chains [][]*x509.Certificate, now time.Time) (err error) {
	if r == nil {
		return nil
	}
	for _, chain := range chains {
		err = nil
		for i := 0; i+1 < len(chain) && err == nil; i++ {
			err = r.checkOne(chain[i], chain[i+1], now)
		}
		if err == nil {
			return nil
		}
	}
	return err
}

func (r revocations) checkOne(c, issuer *x509.Certificate, now time.Time) error {
	fault := &RevokedError{fmt.Sprintf("there is no list of the certificates that %q has revoked", issuer.Subject)}
	current := false
	for _, list := range r { // all of them: a newer list may follow one that has not run out
		if !bytes.Equal(list.RawIssuer, issuer.RawSubject) || list.CheckSignatureFrom(issuer) != nil {
			continue
		}
		for _, e := range list.RevokedCertificateEntries {
			if e.SerialNumber.Cmp(c.SerialNumber) == 0 {
				return &RevokedError{fmt.Sprintf("the certificate of %q, serial number %x, was revoked on %s", c.Subject, c.SerialNumber, e.RevocationTime.Format(day))}
			}
		}
		if !list.NextUpdate.IsZero() && now.After(list.NextUpdate) {
			fault.Reason = fmt.Sprintf("the revocation list (CRL) of %q expired on %s", issuer.Subject, list.NextUpdate.Format(day))
			continue
		}
		current = true
	}
	if current {
		return nil
	}
	return fault
}

// refuse adds the check to a configuration whose handshakes verify the peer.
func (r revocations) refuse(c *tls.Config) {
	if r != nil {
		c.VerifyConnection = func(st tls.ConnectionState) error { return r.check(st.VerifiedChains, time.Now()) }
	}
}

// ListExpiry says what is wrong with the dates of the lists of revoked certificates, soon too; "" if nothing.
func ListExpiry(f Files, now time.Time) string {
	lists, _ := parseRevocations(f.CRL) // an error was told before
	for _, list := range lists {
		switch {
		case list.NextUpdate.IsZero():
		case now.After(list.NextUpdate):
			return fmt.Sprintf("holds a list of %q that expired on %s: all certificates of that CA are refused", list.Issuer, list.NextUpdate.Format(day))
		case now.Add(time.Hour).After(list.NextUpdate):
			return fmt.Sprintf("holds a list of %q that expires on %s", list.Issuer, list.NextUpdate.Format(day))
		}
	}
	return ""
}
