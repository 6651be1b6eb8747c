package tlsconf

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

// checkClientKeyUsage returns an error if a certificate of a client's chain is meant for another purpose (openssl-verification-options(1),
// "Certificate Extensions"). As in OpenSSL, anyExtendedKeyUsage does not include clientAuth. The error's text is written to follow the
// words "the certificate".
func checkClientKeyUsage(c *x509.Certificate, isCA bool) error {
	switch {
	case extensionValue(c.Extensions, extendedKeyUsageOID) != nil && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth):
		return errors.New("needs clientAuth in its extended key usage")
	case isCA && !allowsUsage(c, x509.KeyUsageCertSign):
		return errors.New("needs keyCertSign in its key usage")
	case isCA:
		return nil
	case !allowsUsage(c, x509.KeyUsageDigitalSignature|x509.KeyUsageKeyAgreement):
		return errors.New("needs digitalSignature in its key usage")
	case !allowsNetscapeClient(c):
		return errors.New(`needs "client" in its Netscape certificate type (nsCertType)`)
	}
	return nil
}

func allowsUsage(c *x509.Certificate, oneOf x509.KeyUsage) bool {
	return extensionValue(c.Extensions, keyUsageOID) == nil || c.KeyUsage&oneOf != 0
}

func allowsNetscapeClient(c *x509.Certificate) bool {
	const clientBit = 0
	value := extensionValue(c.Extensions, netscapeTypeOID)
	var types asn1.BitString
	return value == nil || unmarshalDER(value, &types) && types.At(clientBit) == 1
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
