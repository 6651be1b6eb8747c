package logins

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"time"

	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

const (
	admitted = "(admitted)"
	// certifiedName is both a role and a host, so that one certificate serves as a client's and as a server's.
	certifiedName = "localhost"
)

// blocks are the contents of a PEM file.
type blocks []interface{ PEM() []byte }

// pki is a root, an intermediate CA and a certificate, with a list of each CA. It is valid until a case changes it.
type pki struct {
	root, ca, leaf         *testcert.Draft
	rootList, caList       *testcert.ListDraft
	shown, caFile, crlFile blocks
	user                   string // Only certifiedName has to match the common name.
	differs                bool   // docs/tls.md says that PostgreSQL has the other verdict.
	varies                 bool   // The verdict of PostgreSQL depends on its version of OpenSSL.
}

func newPKI() *pki {
	p := &pki{root: testcert.NewCADraft("root", nil), user: certifiedName}
	p.ca = testcert.NewCADraft("intermediate", p.root)
	p.leaf = testcert.NewDraft(certifiedName, p.ca)
	p.rootList, p.caList = p.root.NewList(), p.ca.NewList()
	p.shown = blocks{p.leaf, p.ca}
	p.caFile = blocks{p.root}
	p.crlFile = blocks{p.rootList, p.caList}
	return p
}

// certificateCases have the verdict on the certificate as a client's and as a server's: admitted, or a part of Fencepost's reason.
var certificateCases = []struct {
	name, client, server string
	change               func(p *pki)
}{
	{"valid", admitted, admitted, func(*pki) {}},
	{"no CRL file", admitted, admitted, func(p *pki) { p.crlFile = nil }},
	{"expired", "has expired", "has expired", func(p *pki) { p.leaf.NotAfter = hoursFromNow(-1) }},

	{"key signs", admitted, admitted, func(p *pki) { p.leaf.KeyUsage = x509.KeyUsageDigitalSignature }},
	{"key only agrees", admitted, admitted, func(p *pki) { p.leaf.KeyUsage = x509.KeyUsageKeyAgreement }},
	{"key only enciphers", "digitalSignature", admitted, func(p *pki) { p.leaf.KeyUsage = x509.KeyUsageKeyEncipherment }},
	{"key only commits", "digitalSignature", "digitalSignature", func(p *pki) { p.leaf.KeyUsage = x509.KeyUsageContentCommitment }},
	{"empty key usage", "digitalSignature", "digitalSignature", func(p *pki) { p.leaf.ExtraExtensions = extensionOf(keyUsageID, asn1.BitString{}) }},
	{"for clients", admitted, "key usage", func(p *pki) { p.leaf.ExtKeyUsage = usages{x509.ExtKeyUsageClientAuth} }},
	{"for servers", "key usage", admitted, func(p *pki) { p.leaf.ExtKeyUsage = usages{x509.ExtKeyUsageServerAuth} }},
	{"for any usage", "clientAuth", "serverAuth", func(p *pki) { p.leaf.ExtKeyUsage = usages{x509.ExtKeyUsageAny} }},
	{"for gated cryptography", "key usage", admitted, func(p *pki) { p.leaf.ExtKeyUsage = usages{x509.ExtKeyUsageNetscapeServerGatedCrypto} }},
	{"CA for clients", admitted, "key usage", func(p *pki) { p.ca.ExtKeyUsage = usages{x509.ExtKeyUsageClientAuth} }},
	{"CA for any usage", "clientAuth", "serverAuth", func(p *pki) { p.ca.ExtKeyUsage = usages{x509.ExtKeyUsageAny} }},
	{"root for any usage", "clientAuth", "serverAuth", func(p *pki) { p.root.ExtKeyUsage = usages{x509.ExtKeyUsageAny} }},
	{"Netscape client", admitted, "nsCertType", func(p *pki) { p.leaf.ExtraExtensions = netscapeType(0) }},
	{"Netscape server", "nsCertType", admitted, func(p *pki) { p.leaf.ExtraExtensions = netscapeType(1) }},
	{"Netscape mail CA", admitted, admitted, func(p *pki) { p.ca.ExtraExtensions = netscapeType(6) }},
	{"critical Netscape type", "critical extension", "critical extension", func(p *pki) {
		p.leaf.ExtraExtensions = critical(netscapeType(0, 1))
		p.differs = true
	}},
	{"unknown critical extension", "critical extension", "critical extension", func(p *pki) { p.leaf.ExtraExtensions = critical(extensionOf(unknownID, 1)) }},

	{"CA may not sign certificates", "cannot sign", "cannot sign", func(p *pki) { p.ca.KeyUsage = x509.KeyUsageCRLSign }},
	{"CA with empty key usage", "keyCertSign", "keyCertSign", func(p *pki) {
		p.ca.ExtraExtensions = extensionOf(keyUsageID, asn1.BitString{})
		p.crlFile = nil
	}},
	{"CA may not sign lists", "cRLSign", "cRLSign", func(p *pki) { p.ca.KeyUsage = x509.KeyUsageCertSign }},
	{"CA without key usage", admitted, admitted, func(p *pki) { p.ca.KeyUsage = 0 }},
	{"issuer is no CA", "cannot sign", "cannot sign", func(p *pki) { p.ca.IsCA = false }},
	{"intermediate alone", "root CA", "root CA", func(p *pki) { p.caFile = blocks{p.ca} }},
	{"certificate alone", "root CA", "root CA", func(p *pki) { p.caFile = blocks{p.leaf} }},
	{"intermediate only in the file", admitted, admitted, func(p *pki) {
		p.caFile = blocks{p.ca, p.root}
		p.shown = blocks{p.leaf}
	}},
	{"gap in the file", "without its issuer", "without its issuer", func(p *pki) {
		p.ca.Parent = testcert.NewCADraft("between", p.root)
		p.shown = append(p.shown, p.ca.Parent)
		p.caFile = blocks{p.ca, p.root}
		p.crlFile = nil
	}},
	{"expired root", "has expired", "has expired", func(p *pki) {
		p.caFile = blocks{p.ca, p.root}
		p.root.NotAfter = hoursFromNow(-1)
	}},
	{"renewed root", admitted, admitted, func(p *pki) {
		p.caFile = blocks{p.root, p.root.Renewed()}
		p.root.NotAfter = hoursFromNow(-1)
	}},
	{"expired copy of the intermediate", "remove that one", "remove that one", func(p *pki) {
		p.shown = blocks{p.leaf, p.ca.Renewed()}
		p.caFile = blocks{p.root, p.ca}
		p.ca.NotAfter = hoursFromNow(-1)
	}},
	{"chain too long", "path length", "path length", func(p *pki) {
		p.caFile = blocks{p.ca, p.root}
		p.root.MaxPathLenZero = true
	}},
	{"self-signed", admitted, admitted, func(p *pki) {
		p.leaf.Parent = nil
		p.shown, p.caFile, p.crlFile = blocks{p.leaf}, blocks{p.leaf}, nil
	}},
	{"second self-signed of one name", "same name", "same name", func(p *pki) {
		p.leaf.Parent = nil
		p.shown, p.caFile, p.crlFile = blocks{p.leaf}, blocks{testcert.NewDraft(certifiedName, nil), p.leaf}, nil
	}},
	{"self-signed without its list", "no list", "no list", func(p *pki) {
		p.leaf.Parent = nil
		p.shown, p.caFile = blocks{p.leaf}, blocks{p.leaf}
		p.varies = true
	}},
	{"subject of its CA", "same subject", "same subject", func(p *pki) {
		p.ca.Subject = p.leaf.Subject
		p.crlFile = nil
	}},
	{"other authority key", "authority key", "authority key", func(p *pki) { p.leaf.ExtraExtensions = extensionOf(authorityKeyID, []any{tagged(0, "other")}) }},
	{"two CAs of one name", admitted, admitted, func(p *pki) { p.caFile = blocks{testcert.NewCADraft("root", nil), p.root} }},
	{"second CA of one name without key identifiers", "same name", "same name", func(p *pki) {
		p.root.SubjectKeyId = nil
		p.caFile = blocks{testcert.NewCADraft("root", nil), p.root}
	}},
	{"first CA of one name without key identifiers", admitted, admitted, func(p *pki) {
		p.root.SubjectKeyId = nil
		p.caFile = blocks{p.root, testcert.NewCADraft("root", nil)}
	}},
	{"expired CA of the same name", admitted, admitted, func(p *pki) {
		other := testcert.NewCADraft("root", nil)
		other.NotAfter = hoursFromNow(-1)
		p.root.SubjectKeyId = nil
		p.caFile = blocks{other, p.root}
	}},
	{"CA of the same name with another kind of key", admitted, admitted, func(p *pki) {
		other := testcert.NewCADraft("root", nil)
		other.Key = rsaKey(1024)
		p.root.SubjectKeyId = nil
		p.caFile = blocks{other, p.root}
	}},

	{"weak key", "weak RSA key", "weak RSA key", func(p *pki) { p.leaf.Key = rsaKey(1024) }},
	{"weak root", "weak RSA key", "weak RSA key", func(p *pki) { p.root.Key = rsaKey(1024) }},
	{"weak intermediate", "weak RSA key", "weak RSA key", func(p *pki) { p.ca.Key = rsaKey(1536) }},
	{"RSA", admitted, admitted, func(p *pki) { p.ca.Key = rsaKey(2048) }},
	{"SHA-1", "insecure algorithm", "insecure algorithm", func(p *pki) { p.leaf.SignatureAlgorithm = x509.ECDSAWithSHA1 }},
	{"SHA-1 on the root", admitted, admitted, func(p *pki) { p.root.SignatureAlgorithm = x509.ECDSAWithSHA1 }},

	{"first common name", admitted, admitted, func(p *pki) { p.commonNames(certifiedName, "other") }},
	{"second common name", "28000", "x509: certificate", func(p *pki) { p.commonNames("other", certifiedName) }},
	{"common name in capitals", "28000", admitted, func(p *pki) { p.commonNames("LOCALHOST") }},
	{"no common name", "28000", "x509: certificate", func(p *pki) { p.leaf.Subject = pkix.Name{Organization: []string{"x"}} }},
	{"zero byte in an unused common name", "zero byte", "x509: certificate", func(p *pki) {
		p.commonNames(certifiedName + "\x00x")
		p.user = AnyUser
	}},
	{"zero byte in an alternative name", admitted, "zero byte", func(p *pki) { p.leaf.DNSNames = []string{"a\x00b", certifiedName} }},
	{"common name in UTF-16", "zero byte", "x509: certificate", func(p *pki) {
		p.commonNames(asn1.RawValue{Tag: asn1.TagBMPString, Bytes: []byte("\x00l\x00o\x00c\x00a\x00l\x00h\x00o\x00s\x00t")})
	}},
	{"excluded common name", "excluded", "excluded", func(p *pki) {
		p.commonNames(certifiedName, "db.example.org")
		p.ca.ExcludedDNSDomains = []string{"example.org"}
	}},
	{"excluded email address", "excluded", "excluded", func(p *pki) {
		p.leaf.Subject.ExtraNames = emailAddress("a@example.org")
		p.ca.ExcludedEmailAddresses = []string{"example.org"}
	}},
	{"malformed email address", admitted, admitted, func(p *pki) {
		p.leaf.Subject.ExtraNames = emailAddress("nobody")
		p.ca.ExcludedDNSDomains = []string{"example.org"}
	}},
	{"permitted subject", admitted, admitted, func(p *pki) {
		p.ca.ExtraExtensions = permitsOrganization("ours")
		p.leaf.Subject.Organization = []string{"Ours"}
	}},
	{"subject that is not permitted", "name constraints", "name constraints", func(p *pki) { p.ca.ExtraExtensions = permitsOrganization("ours") }},

	{"revoked", "was revoked", "was revoked", func(p *pki) { p.caList.Revoke(p.leaf) }},
	{"revoked intermediate", "was revoked", "was revoked", func(p *pki) { p.rootList.Revoke(p.ca) }},
	{"revoked intermediate in the file", "was revoked", "was revoked", func(p *pki) {
		p.caFile = blocks{p.root, p.ca}
		p.rootList.Revoke(p.ca)
	}},
	{"revoked root", "was revoked", "was revoked", func(p *pki) {
		p.rootList.Revoke(p.root)
		p.varies = true
	}},
	{"serial number on another list", admitted, admitted, func(p *pki) { p.rootList.Revoke(p.leaf) }},
	{"version 1", admitted, admitted, func(p *pki) { p.caList.Version = 0 }},
	{"revoked in version 1", "was revoked", "was revoked", func(p *pki) {
		p.caList.Version = 0
		p.caList.Revoke(p.leaf)
	}},
	{"list expired", "expired on", "expired on", func(p *pki) { p.caList.NextUpdate = p.caList.ThisUpdate.Add(time.Minute) }},
	{"list not yet valid", "not valid before", "not valid before", func(p *pki) { p.caList.ThisUpdate = hoursFromNow(1) }},
	{"list without an end", admitted, admitted, func(p *pki) { p.caList.NextUpdate = time.Time{} }},
	{"no list of the intermediate", "no list", "no list", func(p *pki) { p.crlFile = blocks{p.rootList} }},
	{"no list of the root", "no list", "no list", func(p *pki) {
		p.caFile = blocks{p.root, p.ca}
		p.crlFile = blocks{p.caList}
	}},
	{"no list in the CRL file", "no list", "no list", func(p *pki) { p.crlFile = blocks{p.root} }},
	{"list in the CA file", admitted, admitted, func(p *pki) {
		p.caFile = blocks{p.root, p.caList}
		p.crlFile = blocks{p.rootList}
	}},
	{"CA in the CRL file", "unknown authority", "unknown authority", func(p *pki) {
		p.shown = blocks{p.leaf}
		p.crlFile = append(p.crlFile, p.ca)
		p.differs = true
	}},
	{"issuer of the list in capitals", admitted, admitted, func(p *pki) { p.caList.Issuer = pkix.Name{CommonName: "INTERMEDIATE"}.ToRDNSequence() }},
	{"bad signature", "signature", "signature", func(p *pki) { p.caList.Signer = p.root }},
	{"list with an unknown extension", admitted, admitted, func(p *pki) { p.caList.Extensions = extensionOf(unknownID, 1) }},
	{"list with a critical extension", "critical extension", "critical extension", func(p *pki) { p.caList.Extensions = critical(extensionOf(unknownID, 1)) }},
	{"entry with a critical extension", "critical extension", "critical extension", func(p *pki) { p.caList.Revoke(p.root, critical(extensionOf(unknownID, 1))...) }},
	{"list with a critical authority key", admitted, admitted, func(p *pki) {
		p.caList.Extensions = critical(extensionOf(authorityKeyID, []any{tagged(0, string(p.ca.SubjectKeyId))}))
	}},
	{"list of another key", "no list", "no list", func(p *pki) { p.caList.Extensions = extensionOf(authorityKeyID, []any{tagged(0, "other")}) }},
	{"list of users", admitted, admitted, func(p *pki) { p.caList.Extensions = listScope(tagged(1, "\xff")) }},
	{"list of CAs", "no list", "no list", func(p *pki) { p.caList.Extensions = listScope(tagged(2, "\xff")) }},
	{"list of some reasons", "some reasons", "some reasons", func(p *pki) { p.caList.Extensions = listScope(tagged(3, "\x06\x40")) }},
	{"indirect list", "indirect", "indirect", func(p *pki) { p.caList.Extensions = listScope(tagged(4, "\xff")) }},
	{"list of its distribution point", admitted, admitted, func(p *pki) {
		p.leaf.CRLDistributionPoints = []string{"urn:a"}
		p.caList.Extensions = listScope(nested(0, nested(0, tagged(6, "urn:a"))))
	}},
	{"list of another distribution point", "no list", "no list", func(p *pki) {
		p.leaf.CRLDistributionPoints = []string{"urn:a"}
		p.caList.Extensions = listScope(nested(0, nested(0, tagged(6, "urn:b"))))
	}},
	{"delta list", admitted, admitted, func(p *pki) { p.addList(0).Extensions = critical(extensionOf(deltaListID, 1)) }},
	{"revoked by a newer list", "was revoked", "was revoked", func(p *pki) { p.addList(0).Revoke(p.leaf) }},
	{"revoked only by an older list", "was revoked", "was revoked", func(p *pki) {
		p.addList(-3).Revoke(p.leaf)
		p.differs = true
	}},
	{"older list expired", admitted, admitted, func(p *pki) { p.addList(-3).NextUpdate = hoursFromNow(-2) }},
	{"newer list not yet valid", admitted, admitted, func(p *pki) { p.addList(1) }},
	{"newer list with a bad signature", "signature", "signature", func(p *pki) { p.addList(0).Signer = p.root }},
}

type usages = []x509.ExtKeyUsage

var (
	commonNameID      = asn1.ObjectIdentifier{2, 5, 4, 3}
	emailAddressID    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
	keyUsageID        = asn1.ObjectIdentifier{2, 5, 29, 15}
	deltaListID       = asn1.ObjectIdentifier{2, 5, 29, 27}
	listScopeID       = asn1.ObjectIdentifier{2, 5, 29, 28}
	nameConstraintsID = asn1.ObjectIdentifier{2, 5, 29, 30}
	authorityKeyID    = asn1.ObjectIdentifier{2, 5, 29, 35}
	netscapeTypeID    = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
	unknownID         = asn1.ObjectIdentifier{2, 999, 1}
)

// hoursFromNow is a minute early, so that hour 0 has begun by every clock.
func hoursFromNow(hours int) time.Time {
	return time.Now().UTC().Add(time.Duration(hours)*time.Hour - time.Minute)
}

func rsaKey(bits int) *rsa.PrivateKey { return try.Get(rsa.GenerateKey(rand.Reader, bits)) }

// addList adds a list that the intermediate CA issues so many hours from now.
func (p *pki) addList(hours int) *testcert.ListDraft {
	list := p.ca.NewList()
	list.ThisUpdate = hoursFromNow(hours)
	p.crlFile = append(p.crlFile, list)
	return list
}

func (p *pki) commonNames(names ...any) {
	for _, name := range names {
		p.leaf.Subject.ExtraNames = append(p.leaf.Subject.ExtraNames, pkix.AttributeTypeAndValue{Type: commonNameID, Value: name})
	}
}

func emailAddress(address string) []pkix.AttributeTypeAndValue {
	return []pkix.AttributeTypeAndValue{{Type: emailAddressID, Value: asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte(address)}}}
}

func extensionOf(id asn1.ObjectIdentifier, value any) []pkix.Extension {
	return []pkix.Extension{{Id: id, Value: try.Get(asn1.Marshal(value))}}
}

func critical(one []pkix.Extension) []pkix.Extension {
	one[0].Critical = true
	return one
}

func netscapeType(bits ...int) []pkix.Extension {
	var types byte
	for _, bit := range bits {
		types |= 0x80 >> bit
	}
	return extensionOf(netscapeTypeID, asn1.BitString{Bytes: []byte{types}, BitLength: 8})
}

// listScope is an issuing distribution point with one of the fields of RFC 5280, 5.2.5.
func listScope(field asn1.RawValue) []pkix.Extension {
	return critical(extensionOf(listScopeID, []any{field}))
}

func permitsOrganization(name string) []pkix.Extension {
	subtree := []any{nested(4, pkix.Name{Organization: []string{name}}.ToRDNSequence())}
	return extensionOf(nameConstraintsID, []any{nested(0, subtree)})
}

func tagged(tag int, contents string) asn1.RawValue {
	return asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, Bytes: []byte(contents)}
}

func nested(tag int, value any) asn1.RawValue {
	return asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, IsCompound: true, Bytes: try.Get(asn1.Marshal(value))}
}
