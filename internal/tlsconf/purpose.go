package tlsconf

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

// purpose is what the certificates of one side of TLS must allow (openssl-verification-options(1), "Certificate Extensions").
// A certificate without one of these extensions is not restricted by it.
type purpose struct {
	side        string
	keyUsages   x509.KeyUsage // One of them is enough.
	extended    x509.ExtKeyUsage
	netscapeBit int
}

var (
	clientPurpose = purpose{
		side:        "client",
		keyUsages:   x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement,
		extended:    x509.ExtKeyUsageClientAuth,
		netscapeBit: 0,
	}
	serverPurpose = purpose{
		side:        "server",
		keyUsages:   x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement | x509.KeyUsageKeyEncipherment,
		extended:    x509.ExtKeyUsageServerAuth,
		netscapeBit: 1,
	}
)

// check returns an error that continues the words "the certificate". For OpenSSL, anyExtendedKeyUsage stands for no other usage.
func (p purpose) check(c *x509.Certificate, isCA bool) error {
	switch {
	case extension(c.Extensions, extendedKeyUsageOID) != nil && !slices.Contains(c.ExtKeyUsage, p.extended):
		return fmt.Errorf("needs %sAuth in its extended key usage", p.side)
	case isCA && !allowsUsage(c, x509.KeyUsageCertSign):
		return errors.New("needs keyCertSign in its key usage")
	case isCA:
		return nil
	case !allowsUsage(c, p.keyUsages):
		return errors.New("needs digitalSignature in its key usage")
	case !allowsNetscapeType(c, p.netscapeBit):
		return fmt.Errorf("needs %q in its Netscape certificate type (nsCertType)", p.side)
	}
	return nil
}

func allowsUsage(c *x509.Certificate, oneOf x509.KeyUsage) bool {
	return extension(c.Extensions, keyUsageOID) == nil || c.KeyUsage&oneOf != 0
}

func allowsNetscapeType(c *x509.Certificate, bit int) bool {
	value := extension(c.Extensions, netscapeTypeOID)
	var types asn1.BitString
	return value == nil || decodes(value, &types) && types.At(bit) == 1
}

// minRSABits is what OpenSSL's security level 2 asks for. That level is the default on Debian, and everywhere from OpenSSL 3.2.
// Package x509 itself refuses the curves and signatures that are below it.
const minRSABits = 2048

func checkKeySize(c *x509.Certificate) error {
	if key, ok := c.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() < minRSABits {
		return fmt.Errorf("has a weak RSA key of %d bits: use %d bits or more", key.N.BitLen(), minRSABits)
	}
	return nil
}
