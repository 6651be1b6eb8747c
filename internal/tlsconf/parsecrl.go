package tlsconf

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// asn1CRL is a CRL as RFC 5280, 5.1 defines it. We parse CRLs ourselves, because x509.ParseRevocationList refuses some that PostgreSQL
// loads, such as those of version 1, and a CRL that cannot be loaded revokes nothing.
type asn1CRL struct {
	Signed struct {
		Raw        asn1.RawContent
		Version    int `asn1:"optional"`
		Algorithm  pkix.AlgorithmIdentifier
		Issuer     asn1.RawValue
		ThisUpdate time.Time
		NextUpdate time.Time                 `asn1:"optional"`
		Entries    []pkix.RevokedCertificate `asn1:"optional"`
		Extensions []pkix.Extension          `asn1:"optional,explicit,tag:0"`
	}
	Algorithm pkix.AlgorithmIdentifier
	Signature asn1.BitString
}

// algorithm returns the algorithm of the CRL's signature. Package x509 identifies the algorithm only while it parses a CRL of version 2, so
// it is given an empty copy with that version.
func (e asn1CRL) algorithm() x509.SignatureAlgorithm {
	const version2 = 1
	e.Signed.Version = version2
	e.Signed.Raw = nil
	e.Signed.Entries = nil
	e.Signed.Extensions = nil
	der, err := asn1.Marshal(e)
	if err != nil {
		return x509.UnknownSignatureAlgorithm
	}
	parsed, err := x509.ParseRevocationList(der)
	if err != nil {
		return x509.UnknownSignatureAlgorithm
	}
	return parsed.SignatureAlgorithm
}

// distributionPointName is the name of a distribution point, from which a CRL can be fetched.
type distributionPointName struct {
	Full     []asn1.RawValue `asn1:"optional,tag:0"`
	Relative asn1.RawValue   `asn1:"optional,tag:1"`
}

// crlScope is the issuing distribution point of a CRL, which says for which certificates the list is complete (RFC 5280, 5.2.5).
type crlScope struct {
	Point          distributionPointName `asn1:"optional,tag:0"`
	OnlyUsers      bool                  `asn1:"optional,tag:1"`
	OnlyCAs        bool                  `asn1:"optional,tag:2"`
	OnlyReasons    asn1.RawValue         `asn1:"optional,tag:3"`
	Indirect       bool                  `asn1:"optional,tag:4"`
	OnlyAttributes bool                  `asn1:"optional,tag:5"`
}

// crl is one parsed certificate revocation list. The error texts of its methods are written to follow the words "the list".
type crl struct {
	asn1CRL
	issuerName pkix.RDNSequence
	issuer     []string             // as canonicalName returns it
	revoked    map[string]time.Time // by serial number
	scope      crlScope
	unusable   error                            // why the list cannot show that any certificate is good
	signer     atomic.Pointer[x509.Certificate] // the CA whose signature was verified, so that a long list is not hashed in every handshake
}

func parseCRL(der []byte) (*crl, error) {
	l := &crl{revoked: map[string]time.Time{}}
	if !unmarshalDER(der, &l.asn1CRL) || !unmarshalDER(l.Signed.Issuer.FullBytes, &l.issuerName) {
		return nil, errors.New("holds a revocation list (CRL) that is damaged")
	}
	l.issuer = canonicalName(l.Signed.Issuer.FullBytes)
	l.unusable = l.readExtensions()
	for _, entry := range l.Signed.Entries {
		l.revoked[entry.SerialNumber.String()] = entry.RevocationTime
	}
	l.Signed.Entries = nil
	return l, nil
}

func (l *crl) readExtensions() error {
	for _, e := range l.Signed.Extensions {
		switch {
		case e.Id.Equal(deltaCRLOID):
			return errors.New("is a delta CRL without its complete list")
		case e.Id.Equal(crlScopeOID):
			if !unmarshalDER(e.Value, &l.scope) {
				return errors.New("has a malformed issuing distribution point")
			}
		case e.Critical && !e.Id.Equal(authorityKeyOID):
			return fmt.Errorf("has the unsupported critical extension %s", e.Id)
		}
	}
	if l.scope.Indirect || l.scope.OnlyReasons.FullBytes != nil {
		return errors.New("is indirect, or covers only some reasons for revocation")
	}
	for _, entry := range l.Signed.Entries {
		for _, e := range entry.Extensions {
			if e.Critical {
				return fmt.Errorf("has an entry with the unsupported critical extension %s", e.Id)
			}
		}
	}
	return nil
}

func (l *crl) checkSignature(ca *x509.Certificate) error {
	if ca.Equal(l.signer.Load()) {
		return nil
	}
	if !allowsUsage(ca, x509.KeyUsageCRLSign) {
		return errors.New("is from a CA that needs cRLSign in its key usage")
	}
	if err := ca.CheckSignature(l.algorithm(), l.Signed.Raw, l.Signature.RightAlign()); err != nil {
		return fmt.Errorf("has a signature that cannot be verified (%w)", err)
	}
	l.signer.Store(ca)
	return nil
}

// checkUsable returns an error if the list cannot show that a certificate is good, because it is not valid at the time now or has an
// extension that we cannot use.
func (l *crl) checkUsable(now time.Time) error {
	switch {
	case now.Before(l.Signed.ThisUpdate):
		return errors.New("is not valid before " + l.Signed.ThisUpdate.Format(day))
	case !l.Signed.NextUpdate.IsZero() && now.After(l.Signed.NextUpdate):
		return errors.New("expired on " + l.Signed.NextUpdate.Format(day))
	}
	return l.unusable
}

// covers reports whether a CRL with this scope would list c if c were revoked. c must be from the CRL's CA.
func (s crlScope) covers(c *x509.Certificate) bool {
	otherKind := s.OnlyAttributes || s.OnlyUsers && c.IsCA || s.OnlyCAs && !c.IsCA
	if otherKind {
		return false
	}
	var points []struct {
		Name        distributionPointName `asn1:"optional,tag:0"`
		OnlyReasons asn1.RawValue         `asn1:"optional,tag:1"`
	}
	if value := extensionValue(c.Extensions, distributionPointsOID); value != nil && !unmarshalDER(value, &points) {
		return false
	}
	forAllPoints := s.Point.Full == nil && s.Point.Relative.FullBytes == nil
	for _, point := range points {
		if forAllPoints || slices.ContainsFunc(point.Name.Full, s.Point.has) {
			return point.OnlyReasons.FullBytes == nil
		}
	}
	return forAllPoints
}

func (p distributionPointName) has(name asn1.RawValue) bool {
	return slices.ContainsFunc(p.Full, func(own asn1.RawValue) bool { return bytes.Equal(own.FullBytes, name.FullBytes) })
}
