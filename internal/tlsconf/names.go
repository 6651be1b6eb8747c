package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// readMore reads certificates with their keys: each in one file, or the key in one of the same name that ends in .key.
func readMore(paths string) (string, error) {
	var all []string
	for _, path := range split(paths) {
		text, err := readPEM(path)
		if err != nil {
			return "", fmt.Errorf("%s %w", path, err)
		}
		if !strings.Contains(string(text), "PRIVATE KEY-----") {
			beside := strings.TrimSuffix(path, filepath.Ext(path)) + ".key"
			key, err := readPEM(beside)
			if err != nil {
				return "", fmt.Errorf("%s holds no key, and %s %w", path, beside, err)
			}
			text = append(append(text, '\n'), key...)
		}
		all = append(all, string(text))
	}
	return strings.Join(all, separator), nil
}

// MoreExpiry is Expiry for the further certificates: it names the first one with a wrong date.
func MoreExpiry(f Files, now time.Time) string {
	for i, text := range split(f.More) {
		if pair, err := tls.X509KeyPair([]byte(text), []byte(text)); err == nil && leafExpiry(pair.Leaf, now) != "" {
			return fmt.Sprintf("number %d %s", i+1, leafExpiry(pair.Leaf, now))
		}
	}
	return ""
}

// separator is between paths, and between the texts of their files, where several are one comparable value.
const separator = "\x00"

// Join makes the value of Settings.More of paths.
func Join(paths []string) string { return strings.Join(paths, separator) }

func split(joined string) []string {
	if joined == "" {
		return nil
	}
	return strings.Split(joined, separator)
}

// Shower is a net.Conn that wants to know which certificate it shows.
type Shower interface{ Shows(*x509.Certificate) }

// byName has clients see the first of several certificates that fits the name which they ask for, and what else they say they can do; the
// default where none does. c has the default.
func byName(c *tls.Config, more string) error {
	if more == "" {
		return nil
	}
	each := []*tls.Config{c.Clone()}
	for i, text := range split(more) {
		pair, err := tls.X509KeyPair([]byte(text), []byte(text))
		if err != nil {
			return &Fault{"more_certs", fmt.Errorf("number %d: %w", i+1, errors.New(strings.TrimPrefix(err.Error(), "tls: ")))}
		}
		one := c.Clone()
		one.Certificates = []tls.Certificate{pair}
		each = append(each, one)
	}
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		chosen := each[0]
		if hello.ServerName != "" {
			for _, one := range each {
				if hello.SupportsCertificate(&one.Certificates[0]) == nil {
					chosen = one
					break
				}
			}
		}
		if s, ok := hello.Conn.(Shower); ok {
			s.Shows(chosen.Certificates[0].Leaf)
		}
		return chosen, nil
	}
	return nil
}
