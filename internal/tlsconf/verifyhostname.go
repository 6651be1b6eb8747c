package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
)

// installLibpqHostnameCheck makes cfg check the host name for verify-full as libpq does. The check of crypto/tls, which it replaces, looks
// for the name in fewer fields of the certificate. cfg.VerifyConnection must already be set, and must verify the chain.
func installLibpqHostnameCheck(cfg *tls.Config, host string) {
	verifyChain := cfg.VerifyConnection
	cfg.InsecureSkipVerify = true
	cfg.VerifyConnection = func(st tls.ConnectionState) error {
		shown := st.PeerCertificates
		leaf := shown[0]
		if matchesHostByLibpqFallback(leaf, host) {
			leaf = withAlternativeName(leaf, host)
		}
		st.PeerCertificates = append([]*x509.Certificate{leaf}, shown[1:]...)
		if err := verifyChain(st); err != nil {
			return err
		}
		if err := verifyHostname(leaf, host); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: shown, Err: err}
		}
		return nil
	}
}

// verifyHostname is that of package x509, without the cases that libpq refuses. libpq does not ignore a dot at the end of the host's name.
func verifyHostname(c *x509.Certificate, host string) error {
	if slices.ContainsFunc(c.DNSNames, func(name string) bool { return strings.ContainsRune(name, 0) }) {
		return errors.New("an alternative name contains a zero byte: issue the certificate again")
	}
	isHost := func(name string) bool { return strings.EqualFold(name, host) }
	if strings.HasSuffix(host, ".") && !slices.ContainsFunc(c.DNSNames, isHost) {
		return x509.HostnameError{Certificate: c, Host: host}
	}
	return c.VerifyHostname(host)
}

// MatchesHost reports whether libpq accepts a certificate for host, which may be an IP address.
func MatchesHost(c *x509.Certificate, host string) bool {
	return verifyHostname(c, host) == nil || matchesHostByLibpqFallback(c, host)
}

// matchesHostByLibpqFallback reports whether a certificate names host in a field that libpq reads and package x509 does not. The common
// name counts if there is no alternative name of the host's kind (DNS name or IP address). An IP address may also be listed as a DNS name
// (PostgreSQL's manual, "SSL Support").
func matchesHostByLibpqFallback(c *x509.Certificate, host string) bool {
	if net.ParseIP(host) != nil {
		isHost := func(name string) bool { return strings.EqualFold(name, host) }
		return slices.ContainsFunc(c.DNSNames, isHost) || len(c.IPAddresses) == 0 && isHost(CommonName(c))
	}
	byCommonName := x509.Certificate{DNSNames: []string{CommonName(c)}}
	return len(c.DNSNames) == 0 && verifyHostname(&byCommonName, host) == nil
}

// withAlternativeName returns a copy of a certificate that lists host. The name constraints of its CAs then apply to that host.
func withAlternativeName(c *x509.Certificate, host string) *x509.Certificate {
	listed := *c
	if address := net.ParseIP(host); address != nil {
		if short := address.To4(); short != nil { // A constraint matches only addresses of its own length.
			address = short
		}
		listed.IPAddresses = append(slices.Clone(c.IPAddresses), address)
	} else {
		listed.DNSNames = append(hostsInSubject(c), host)
	}
	return &listed
}

// CertificateHosts returns the names and addresses for which libpq accepts a certificate.
func CertificateHosts(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, address := range c.IPAddresses {
		hosts = append(hosts, address.String())
	}
	if name := CommonName(c); name != "" && matchesHostByLibpqFallback(c, name) {
		hosts = append(hosts, name)
	}
	return hosts
}
