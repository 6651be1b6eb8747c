package tlsconf

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

// purpose lists the usages that OpenSSL requires in a client's chain, or in a server's (openssl-verification-options(1), "Certificate
// Extensions"). An extension that is absent allows everything. anyExtendedKeyUsage allows nothing.
type purpose struct {
	name           string // as in nsCertType
	extendedUsages []x509.ExtKeyUsage
	keyUsages      x509.KeyUsage
	netscapeBit    int
}

var (
	clientPurpose = purpose{
		name:           "client",
		extendedUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		keyUsages:      x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement,
		netscapeBit:    0,
	}
	serverPurpose = purpose{
		name:           "server",
		extendedUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageNetscapeServerGatedCrypto, x509.ExtKeyUsageMicrosoftServerGatedCrypto},
		keyUsages:      x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement | x509.KeyUsageKeyEncipherment,
		netscapeBit:    1,
	}
)

// check returns an error if a certificate of a chain is meant for another purpose. The error's text is written to follow the words "the
// certificate".
func (p *purpose) check(c *x509.Certificate, isCA bool) error {
	switch {
	case !p.fitsExtendedUsage(c):
		return fmt.Errorf("needs %sAuth in its extended key usage", p.name)
	case isCA && !allowsUsage(c, x509.KeyUsageCertSign):
		return errors.New("needs keyCertSign in its key usage")
	case isCA:
		return nil
	case !allowsUsage(c, p.keyUsages):
		return errors.New("needs digitalSignature in its key usage")
	case !p.fitsNetscapeType(c):
		return fmt.Errorf("needs %q in its Netscape certificate type (nsCertType)", p.name)
	}
	return nil
}

func (p *purpose) fitsExtendedUsage(c *x509.Certificate) bool {
	isListed := func(usage x509.ExtKeyUsage) bool { return slices.Contains(c.ExtKeyUsage, usage) }
	return extensionValue(c.Extensions, extendedKeyUsageOID) == nil || slices.ContainsFunc(p.extendedUsages, isListed)
}

func allowsUsage(c *x509.Certificate, oneOf x509.KeyUsage) bool {
	return extensionValue(c.Extensions, keyUsageOID) == nil || c.KeyUsage&oneOf != 0
}

func (p *purpose) fitsNetscapeType(c *x509.Certificate) bool {
	value := extensionValue(c.Extensions, netscapeTypeOID)
	var types asn1.BitString
	return value == nil || unmarshalDER(value, &types) && types.At(p.netscapeBit) == 1
}

// minRSABits is the smallest RSA key that OpenSSL's security level 2 accepts. That level is the default on Debian, and everywhere from
// OpenSSL 3.2. Package x509 itself refuses the curves and signatures that are below that level.
const minRSABits = 2048

func checkKeySize(c *x509.Certificate) error {
	if key, ok := c.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() < minRSABits {
		return fmt.Errorf("has a weak RSA key of %d bits: use %d bits or more", key.N.BitLen(), minRSABits)
	}
	return nil
}
