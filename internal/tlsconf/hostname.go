package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
)

// verifyAsLibpq replaces the check that crypto/tls makes for verify-full, which knows fewer places for a host's name than libpq does.
// cfg.VerifyConnection must check the chain.
func verifyAsLibpq(cfg *tls.Config, host string) {
	verifyChain := cfg.VerifyConnection
	cfg.InsecureSkipVerify = true
	cfg.VerifyConnection = func(st tls.ConnectionState) error {
		shown := st.PeerCertificates
		leaf := shown[0]
		if namesHostElsewhere(leaf, host) {
			leaf = withAlternativeName(leaf, host)
		}
		st.PeerCertificates = append([]*x509.Certificate{leaf}, shown[1:]...)
		if err := verifyChain(st); err != nil {
			return err
		}
		if err := leaf.VerifyHostname(host); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: shown, Err: err}
		}
		return nil
	}
}

// Names reports whether libpq accepts a certificate as that of a host, which may be an IP address.
func Names(c *x509.Certificate, host string) bool {
	return c.VerifyHostname(host) == nil || namesHostElsewhere(c, host)
}

// namesHostElsewhere reports whether a certificate names a host in a place that only libpq reads. The common name counts if there is no
// alternative name of the host's kind. An address may also be listed as a DNS name (PostgreSQL's manual, "SSL Support").
func namesHostElsewhere(c *x509.Certificate, host string) bool {
	if address := net.ParseIP(host); address != nil {
		isHost := func(name string) bool { return address.Equal(net.ParseIP(name)) }
		return slices.ContainsFunc(c.DNSNames, isHost) || len(c.IPAddresses) == 0 && isHost(CommonName(c))
	}
	byCommonName := x509.Certificate{DNSNames: []string{CommonName(c)}}
	return len(c.DNSNames) == 0 && byCommonName.VerifyHostname(host) == nil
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

// IsValidFor reports whether libpq finds a host among the names of a certificate.
func IsValidFor(c *x509.Certificate, host string) bool {
	return namesHostElsewhere(c, host) || c.VerifyHostname(host) == nil
}

// HostsOf returns the names and addresses for which libpq accepts a certificate.
func HostsOf(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, address := range c.IPAddresses {
		hosts = append(hosts, address.String())
	}
	if name := CommonName(c); name != "" && namesHostElsewhere(c, name) {
		hosts = append(hosts, name)
	}
	return hosts
}
