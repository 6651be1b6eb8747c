package tlsconf

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"slices"
)

// These are the extensions of certificates and CRLs of which package x509 tells too little (RFC 5280, 4.2 and 5.2).
var (
	keyUsageOID           = asn1.ObjectIdentifier{2, 5, 29, 15}
	alternativeNamesOID   = asn1.ObjectIdentifier{2, 5, 29, 17}
	deltaListOID          = asn1.ObjectIdentifier{2, 5, 29, 27}
	listScopeOID          = asn1.ObjectIdentifier{2, 5, 29, 28}
	nameConstraintsOID    = asn1.ObjectIdentifier{2, 5, 29, 30}
	distributionPointsOID = asn1.ObjectIdentifier{2, 5, 29, 31}
	authorityKeyOID       = asn1.ObjectIdentifier{2, 5, 29, 35}
	extendedKeyUsageOID   = asn1.ObjectIdentifier{2, 5, 29, 37}
	netscapeTypeOID       = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
)

// directoryNameTag marks a distinguished name among the kinds of GeneralName.
const directoryNameTag = 4

// extension returns the value of an extension, or nil if it is absent.
func extension(all []pkix.Extension, id asn1.ObjectIdentifier) []byte {
	for _, e := range all {
		if e.Id.Equal(id) {
			return e.Value
		}
	}
	return nil
}

func decodes(der []byte, into any) bool {
	_, err := asn1.Unmarshal(der, into)
	return err == nil
}

// fitsAuthorityKey reports whether the authority key identifier of a certificate or CRL, if it has one, describes this certificate of a CA.
func fitsAuthorityKey(extensions []pkix.Extension, ca *x509.Certificate) bool {
	var id struct {
		Key     []byte          `asn1:"optional,tag:0"`
		Issuers []asn1.RawValue `asn1:"optional,tag:1"`
		Serial  *big.Int        `asn1:"optional,tag:2"`
	}
	if value := extension(extensions, authorityKeyOID); value != nil && !decodes(value, &id) {
		return false
	}
	otherKey := id.Key != nil && ca.SubjectKeyId != nil && !bytes.Equal(id.Key, ca.SubjectKeyId)
	otherSerial := id.Serial != nil && id.Serial.Cmp(ca.SerialNumber) != 0
	otherIssuer := slices.ContainsFunc(id.Issuers, func(name asn1.RawValue) bool {
		return name.Tag == directoryNameTag && !sameName(name.Bytes, ca.RawIssuer)
	})
	return !otherKey && !otherSerial && !otherIssuer
}
