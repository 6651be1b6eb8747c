package auth

import (
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// attributes are OpenSSL's names of the parts of a subject.
var attributes = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "serialNumber", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "street",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "title", "2.5.4.13": "description", "2.5.4.17": "postalCode", "2.5.4.42": "GN",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC", "1.2.840.113549.1.9.1": "emailAddress",
}

// subjectOf returns the names of a certificate as PostgreSQL compares them: the first common name, and the subject as
// "openssl x509 -nameopt RFC2253" prints it. Both are "" for a malformed subject. pkix.Name would take the last common name and
// sort the parts, so that one pg_ident.conf would let in other certificates here than at the server.
func subjectOf(c *x509.Certificate) (common, distinguished string) {
	var subject pkix.RDNSequence
	if _, err := asn1.Unmarshal(c.RawSubject, &subject); err != nil {
		return "", ""
	}
	var parts []string
	for _, set := range slices.Backward(subject) {
		var pairs []string
		for _, a := range slices.Backward(set) {
			value, ok := a.Value.(string)
			if !ok {
				return "", ""
			}
			name := cmp.Or(attributes[a.Type.String()], a.Type.String())
			if name == "CN" {
				common = value
			}
			pairs = append(pairs, name+"="+escapeValue(value))
		}
		parts = append(parts, strings.Join(pairs, "+"))
	}
	return common, strings.Join(parts, ",")
}

// escapeValue follows RFC 2253, 2.4.
func escapeValue(value string) string {
	var b []byte
	for i, c := range []byte(value) {
		switch {
		case c < ' ' || c > '~':
			b = fmt.Appendf(b, `\%02X`, c)
		case strings.IndexByte(`,+"\<>;`, c) >= 0, i == 0 && c == '#', c == ' ' && (i == 0 || i == len(value)-1):
			b = append(b, '\\', c)
		default:
			b = append(b, c)
		}
	}
	return string(b)
}
