package tlsconf

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"slices"
)

// These are the OIDs of the certificate and CRL extensions that we read ourselves, because package x509 exposes too little of them (RFC
// 5280, 4.2 and 5.2).
var (
	keyUsageOID           = asn1.ObjectIdentifier{2, 5, 29, 15}
	alternativeNamesOID   = asn1.ObjectIdentifier{2, 5, 29, 17}
	deltaCRLOID           = asn1.ObjectIdentifier{2, 5, 29, 27}
	crlScopeOID           = asn1.ObjectIdentifier{2, 5, 29, 28}
	nameConstraintsOID    = asn1.ObjectIdentifier{2, 5, 29, 30}
	distributionPointsOID = asn1.ObjectIdentifier{2, 5, 29, 31}
	authorityKeyOID       = asn1.ObjectIdentifier{2, 5, 29, 35}
	extendedKeyUsageOID   = asn1.ObjectIdentifier{2, 5, 29, 37}
	netscapeTypeOID       = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
)

// directoryNameTag is the ASN.1 tag of a GeneralName that is a distinguished name.
const directoryNameTag = 4

// extensionValue returns the value of an extension, or nil if it is absent.
func extensionValue(all []pkix.Extension, id asn1.ObjectIdentifier) []byte {
	for _, e := range all {
		if e.Id.Equal(id) {
			return e.Value
		}
	}
	return nil
}

func unmarshalDER(der []byte, into any) bool {
	_, err := asn1.Unmarshal(der, into)
	return err == nil
}

// matchesAuthorityKeyID reports whether the authority key identifier among the extensions of a certificate or CRL describes ca. It returns
// true if there is no such identifier.
func matchesAuthorityKeyID(extensions []pkix.Extension, ca *x509.Certificate) bool {
	var id struct {
		Key     []byte          `asn1:"optional,tag:0"`
		Issuers []asn1.RawValue `asn1:"optional,tag:1"`
		Serial  *big.Int        `asn1:"optional,tag:2"`
	}
	if value := extensionValue(extensions, authorityKeyOID); value != nil && !unmarshalDER(value, &id) {
		return false
	}
	otherKey := id.Key != nil && ca.SubjectKeyId != nil && !bytes.Equal(id.Key, ca.SubjectKeyId)
	otherSerial := id.Serial != nil && id.Serial.Cmp(ca.SerialNumber) != 0
	otherIssuer := slices.ContainsFunc(id.Issuers, func(name asn1.RawValue) bool {
		return name.Tag == directoryNameTag && !sameDistinguishedName(name.Bytes, ca.RawIssuer)
	})
	return !otherKey && !otherSerial && !otherIssuer
}
