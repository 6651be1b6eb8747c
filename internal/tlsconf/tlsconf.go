// Package tlsconf turns what the settings say about TLS into configurations of crypto/tls: for clients, whose server we are, and for
// servers, whose client we are. It reads certificates, keys and authorities from their files and says what is wrong with them.
//
// A Keeper follows certificates that change while the process runs.
package tlsconf

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"fencepost/internal/textfile"
)

// Mode is an sslmode, in libpq's words.
type Mode string

// The modes, in the order of what they ask for.
const (
	Disable    Mode = "disable"
	Allow      Mode = "allow"
	Prefer     Mode = "prefer"
	Require    Mode = "require"
	VerifyCA   Mode = "verify-ca"
	VerifyFull Mode = "verify-full"
)

// Verifies reports whether the peer must show a certificate of an authority that we know.
func (m Mode) Verifies() bool { return m == VerifyCA || m == VerifyFull }

// Requires reports whether a connection must not be plain.
func (m Mode) Requires() bool { return m == Require || m.Verifies() }

// ALPN is the name of PostgreSQL's protocol in a TLS handshake.
const ALPN = "postgresql"

// Settings are one side's. Files are paths, "" for none.
type Settings struct {
	Mode                      Mode
	KeyFile, CertFile, CAFile string
	CRLFile                   string
	More                      string // other certificates for clients to see, as Join makes it
	Binding                   Mode   // of logins to the server's certificate: Disable, Require, or else where the server can
	Protocols, Ciphers, Curve string // as Protocols, Ciphers and Curves take them
	IsSelfSigned              bool   // Clients see a certificate that ForClients makes, in place of CertFile.
}

// Files is what Settings name, as read.
type Files struct {
	Key, Cert, CRL, More string
	CA                   *CABundle // shared, and the same while the contents are; nil for none
}

// Fault is something wrong with one of the settings: Key is its name without the side's prefix, such as "cert_file".
type Fault struct {
	Key string
	Err error
}

// Error names the setting and what is wrong.
func (f *Fault) Error() string { return f.Key + ": " + f.Err.Error() }

// Unwrap returns the cause.
func (f *Fault) Unwrap() error { return f.Err }

// Read reads the files; none with the mode disable. Errors are *Fault.
func (s Settings) Read() (f Files, err error) {
	if s.Mode == Disable {
		return Files{}, nil
	}
	for _, file := range []struct {
		key, path string
		to        *string
		read      func(string) ([]byte, error)
	}{{"key_file", s.KeyFile, &f.Key, readPEM}, {"cert_file", s.CertFile, &f.Cert, readPEM}, {"crl_file", s.CRLFile, &f.CRL, readCRLs}} {
		if file.path == "" {
			continue
		}
		b, err := file.read(file.path)
		if err != nil {
			return Files{}, &Fault{file.key, err}
		}
		*file.to = string(b)
	}
	if s.CAFile != "" {
		f.CA, err = readBundle(s.CAFile)
		if err != nil {
			return Files{}, &Fault{"ca_file", err}
		}
	}
	if f.More, err = readMore(s.More); err != nil {
		return Files{}, &Fault{"more_certs", err}
	}
	return f, nil
}

// readPEM reads a file that checkPEM accepts.
func readPEM(path string) ([]byte, error) {
	text, err := readText(path)
	if err != nil {
		return nil, err
	}
	return text, checkPEM(text)
}

func readText(path string) ([]byte, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", cause(err))
	}
	return text, nil
}

// checkPEM refuses a file that is empty or ends inside of a block, as a file does while it is written. The standard library skips such a
// block: a chain would lose a link and a bundle an authority, and an empty list would revoke nothing.
func checkPEM(text []byte) error {
	if len(bytes.TrimSpace(text)) == 0 {
		return errors.New("is empty")
	}
	const begin = "-----BEGIN "
	whole := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		whole++
	}
	last := string(text[bytes.LastIndexByte(text, '\n')+1:])
	if whole != strings.Count("\n"+string(text), "\n"+begin) || last != "" && strings.HasPrefix(begin, last) {
		return errors.New("holds a PEM block that is cut off or damaged")
	}
	return nil
}

// cause is an error without the path, which stands in the message already.
func cause(err error) error {
	var where *fs.PathError
	if errors.As(err, &where) {
		return where.Err
	}
	return err
}

// base is what both sides have in common. Errors are *Fault.
func (s Settings) base(f Files) (*tls.Config, *CABundle, error) {
	c := &tls.Config{NextProtos: []string{ALPN}, DynamicRecordSizingDisabled: true}
	var err error
	if c.MinVersion, c.MaxVersion, err = Protocols(s.Protocols); err != nil {
		return nil, nil, &Fault{"protocols", err}
	}
	if c.CipherSuites, err = Ciphers(s.Ciphers); err != nil {
		return nil, nil, &Fault{"ciphers", err}
	}
	if c.CurvePreferences, err = Curves(s.Curve); err != nil {
		return nil, nil, &Fault{"ecdhcurve", err}
	}
	if f.Cert != "" || f.Key != "" {
		pair, err := certificate(f)
		if err != nil {
			return nil, nil, err
		}
		c.Certificates = []tls.Certificate{*pair}
	}
	if f.CA == nil && f.CRL != "" {
		return nil, nil, &Fault{"crl_file", errors.New("must be set together with ca_file: it lists certificates that those CAs have revoked")}
	}
	return c, f.CA, nil
}

// certificate is a chain with its key. Errors are *Fault.
func certificate(f Files) (*tls.Certificate, error) {
	switch {
	case f.Cert == "":
		return nil, &Fault{"cert_file", errors.New("must be set with key_file: it holds the certificate of that key")}
	case f.Key == "":
		return nil, &Fault{"key_file", errors.New("must be set with cert_file: it holds the key of that certificate")}
	}
	pair, err := tls.X509KeyPair([]byte(f.Cert), []byte(f.Key))
	if err == nil {
		return &pair, nil
	}
	key, text := "cert_file", strings.TrimPrefix(err.Error(), "tls: ")
	if strings.Contains(text, "private key") || strings.Contains(text, "key input") {
		key = "key_file"
	}
	return nil, &Fault{key, errors.New(text)}
}

// ForClients is what we are to clients as a server; nil with the mode disable. Errors are *Fault.
func (s Settings) ForClients(f Files) (*tls.Config, error) {
	c, authorities, err := s.base(f)
	if err == nil && s.IsSelfSigned {
		c.Certificates, err = newSelfSigned()
	}
	switch {
	case err != nil || s.Mode == Disable:
		return nil, err
	case len(c.Certificates) == 0:
		return nil, &Fault{"cert_file", fmt.Errorf("must be set, with key_file: TLS (sslmode %q) needs a certificate", s.Mode)}
	case s.Mode.Verifies() && authorities == nil:
		return nil, &Fault{"ca_file", fmt.Errorf("must be set: sslmode %q asks clients for a certificate signed by a CA listed there", s.Mode)}
	}
	revoked, err := parseCRLSet(f)
	if err != nil {
		return nil, &Fault{"crl_file", err}
	}
	if authorities != nil { // as PostgreSQL: it may not be wrong; a client that has to show one and does not is told so when it logs in
		c.ClientAuth = tls.VerifyClientCertIfGiven
		c.ClientCAs = authorities.all // crypto/tls checks first, because only it can send the alerts for an unknown CA and for expiry.
		c.VerifyConnection = verifier{authorities, revoked, &clientPurpose}.verifyClient
	}
	return c, byName(c, f.More)
}

const day = "2006-01-02 15:04 MST"

// Expiry says what is wrong with the dates of the certificate that c shows, soon too; "" if nothing.
func Expiry(c *tls.Config, now time.Time) string {
	if c == nil || len(c.Certificates) == 0 || c.Certificates[0].Leaf == nil {
		return ""
	}
	return leafExpiry(c.Certificates[0].Leaf, now)
}

func leafExpiry(leaf *x509.Certificate, now time.Time) string {
	const notice = 14 * 24 * time.Hour
	switch {
	case now.After(leaf.NotAfter):
		return "holds a certificate that expired on " + leaf.NotAfter.Format(day)
	case now.Before(leaf.NotBefore):
		return "holds a certificate that is not valid before " + leaf.NotBefore.Format(day)
	case now.Add(notice).After(leaf.NotAfter):
		return "holds a certificate that expires on " + leaf.NotAfter.Format(day)
	}
	return ""
}

var versions = []struct {
	name    string
	version uint16
}{{"tlsv1.0", tls.VersionTLS10}, {"tlsv1.1", tls.VersionTLS11}, {"tlsv1.2", tls.VersionTLS12}, {"tlsv1.3", tls.VersionTLS13}}

// Protocols reads a list such as "tlsv1.2,tlsv1.3"; "secure" is these two, "all" and "legacy" are all four.
func Protocols(list string) (least, most uint16, err error) {
	switch list {
	case "", "secure":
		return tls.VersionTLS12, tls.VersionTLS13, nil
	case "all", "legacy":
		return tls.VersionTLS10, tls.VersionTLS13, nil
	}
	wanted := [4]bool{}
	for word := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(versions, func(v struct {
			name    string
			version uint16
		}) bool {
			return v.name == strings.TrimSpace(word)
		})
		if i < 0 {
			return 0, 0, errors.New(`must be "secure", "all", or some of tlsv1.0, tlsv1.1, tlsv1.2 and tlsv1.3 with commas between them`)
		}
		wanted[i] = true
	}
	for i, on := range wanted {
		switch {
		case !on:
		case most != 0 && !wanted[i-1]:
			return 0, 0, errors.New("must not leave out a version between two others")
		default:
			if most = versions[i].version; least == 0 {
				least = most
			}
		}
	}
	return least, most, nil
}

// opensslName turns names such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 into OpenSSL's.
var opensslName = strings.NewReplacer("TLS_", "", "_WITH_", "-", "AES_", "AES", "CBC_", "", "POLY1305_SHA256", "POLY1305", "_", "-")

// Ciphers reads the ciphers for TLS 1.2 and below: OpenSSL's names with colons between them; "default", "secure", "fast" and "normal"
// leave the choice to crypto/tls. So does TLS 1.3 in any case.
func Ciphers(list string) ([]uint16, error) {
	if slices.Contains([]string{"", "default", "secure", "fast", "normal"}, list) {
		return nil, nil
	}
	var ids []uint16
	for name := range strings.SplitSeq(list, ":") {
		known := tls.CipherSuites()
		i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool {
			return slices.Contains(s.SupportedVersions, tls.VersionTLS12) && opensslName.Replace(s.Name) == name
		})
		if i < 0 {
			return nil, fmt.Errorf(`must be "default" or names such as ECDHE-RSA-AES128-GCM-SHA256 with colons between them: `+
				"Go's TLS has no cipher %q, and none of OpenSSL's groups of ciphers", name)
		}
		ids = append(ids, known[i].ID)
	}
	return ids, nil
}

// Curves reads the name of the curve for the exchange of keys; "auto" leaves the choice to crypto/tls.
func Curves(name string) ([]tls.CurveID, error) {
	switch name {
	case "", "auto":
		return nil, nil
	case "X25519":
		return []tls.CurveID{tls.X25519}, nil
	case "prime256v1", "P-256":
		return []tls.CurveID{tls.CurveP256}, nil
	case "secp384r1", "P-384":
		return []tls.CurveID{tls.CurveP384}, nil
	case "secp521r1", "P-521":
		return []tls.CurveID{tls.CurveP521}, nil
	}
	return nil, errors.New(`must be "auto", "X25519", "prime256v1", "secp384r1" or "secp521r1"`)
}
