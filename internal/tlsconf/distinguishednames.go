package tlsconf

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	commonNameOID   = asn1.ObjectIdentifier{2, 5, 4, 3}
	emailAddressOID = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
)

// attributeSET is one part of a distinguished name. The type's name must end in SET, or package asn1 would not decode a SET into it.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// subjectValues returns the values of one attribute of the subject, as the raw bytes of the certificate.
func subjectValues(c *x509.Certificate, id asn1.ObjectIdentifier) (values []string) {
	var subject []attributeSET
	if !unmarshalDER(c.RawSubject, &subject) {
		return nil
	}
	for _, attribute := range slices.Concat(subject...) {
		if attribute.Type.Equal(id) {
			values = append(values, string(attribute.Value.Bytes))
		}
	}
	return values
}

// CommonName returns the certificate's first common name, which is the one that PostgreSQL and libpq read, or "". pkix.Name has the last
// one instead.
func CommonName(c *x509.Certificate) string {
	if names := subjectValues(c, commonNameOID); len(names) > 0 {
		return names[0]
	}
	return ""
}

// canonicalName returns the parts of a distinguished name without the differences that OpenSSL ignores: string type, case and spacing.
func canonicalName(der []byte) (parts []string) {
	var name pkix.RDNSequence
	if !unmarshalDER(der, &name) {
		return []string{string(der)}
	}
	for _, set := range name {
		var attributes []string
		for _, a := range set {
			words := strings.Fields(strings.ToLower(fmt.Sprint(a.Value)))
			attributes = append(attributes, fmt.Sprintf("%s=%q", a.Type, words))
		}
		slices.Sort(attributes)
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return parts
}

func sameDistinguishedName(a, b []byte) bool {
	return bytes.Equal(a, b) || slices.Equal(canonicalName(a), canonicalName(b))
}

// dottedName matches the common names that OpenSSL takes for host names.
var dottedName = regexp.MustCompile(`^\w([\w-]*\w)?(\.\w([\w-]*\w)?)+$`)

func hostsInSubject(c *x509.Certificate) []string {
	return slices.DeleteFunc(subjectValues(c, commonNameOID), func(name string) bool { return !dottedName.MatchString(name) })
}

func constrainsEmail(ca *x509.Certificate) bool {
	return len(ca.PermittedEmailAddresses) > 0 || len(ca.ExcludedEmailAddresses) > 0
}

// withSubjectNames returns a copy of a certificate that lists the host names and email addresses of its subject as alternative names.
// Package x509 then applies the name constraints of the CAs to them, as OpenSSL does. The host names are added only if the certificate
// lists no DNS name, and the email addresses only if one of the given CAs constrains such addresses.
func withSubjectNames(c *x509.Certificate, cas []*x509.Certificate) *x509.Certificate {
	listed := *c
	if slices.ContainsFunc(cas, constrainsEmail) { // Without a constraint on email addresses, a malformed address must not fail the verification.
		listed.EmailAddresses = slices.Concat(c.EmailAddresses, subjectValues(c, emailAddressOID))
	}
	if len(c.DNSNames) == 0 {
		listed.DNSNames = hostsInSubject(c)
	}
	// Package x509 checks no name constraints on a certificate that lacks the extension for alternative names.
	listed.Extensions = append(slices.Clone(c.Extensions), pkix.Extension{Id: alternativeNamesOID})
	return &listed
}

// checkSubjectConstraints applies a CA's constraints on distinguished names, which package x509 ignores, to the certificates below that CA.
func checkSubjectConstraints(ca *x509.Certificate, below []*x509.Certificate) error {
	value := extensionValue(ca.Extensions, nameConstraintsOID)
	if value == nil {
		return nil
	}
	type subtree struct{ Base asn1.RawValue }
	var constraints struct {
		Permitted []subtree `asn1:"optional,tag:0"`
		Excluded  []subtree `asn1:"optional,tag:1"`
	}
	if !unmarshalDER(value, &constraints) {
		return errors.New("has malformed name constraints")
	}
	isDirectory := func(s subtree) bool { return s.Base.Tag == directoryNameTag }
	for _, c := range below {
		subject := canonicalName(c.RawSubject)
		hasSubject := func(s subtree) bool {
			base := canonicalName(s.Base.Bytes)
			return isDirectory(s) && len(base) <= len(subject) && slices.Equal(base, subject[:len(base)])
		}
		permitted := !slices.ContainsFunc(constraints.Permitted, isDirectory) || slices.ContainsFunc(constraints.Permitted, hasSubject)
		if !permitted || slices.ContainsFunc(constraints.Excluded, hasSubject) {
			return fmt.Errorf("has name constraints that do not permit %q", c.Subject)
		}
	}
	return nil
}
