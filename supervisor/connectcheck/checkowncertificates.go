package connectcheck

import (
	"context"
	"crypto/x509"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/dns"
	"fencepost/internal/tlsconf"
)

const certFileSetting = "client_tls_cert_file"

// checkCertificates checks Fencepost's own certificates for host names and expired CAs that a client with sslmode=verify-full would refuse.
// It skips the dates of each chain's first certificate, because loading the settings has already warned about them.
func (r *report) checkCertificates(ctx context.Context, f *config.Fencepost) {
	settings := f.ClientTLS()
	if settings.Mode == tlsconf.Disable || settings.CertFile == "" {
		return
	}
	files, err := settings.Read()
	if err != nil {
		r.warn(certFileSetting, "%v", err)
		return
	}
	var leaves []*x509.Certificate
	for _, chain := range files.Chains() {
		leaves = append(leaves, chain[0])
		for _, ca := range chain[1:] {
			if time.Now().After(ca.NotAfter) {
				r.warn(certFileSetting, "the certificate of the CA %q expired on %s. Replace it", ca.Subject, ca.NotAfter.Format(time.DateOnly))
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, f.ServerConnectTimeout)
	defer cancel()
	for _, address := range f.ListenAddresses() {
		host, _, _ := net.SplitHostPort(address) // ListenAddresses has built the address, so it is valid.
		r.checkCertificateHostNames(ctx, leaves, host)
	}
}

// checkCertificateHostNames compares the certificates with one host of listen_addr.
func (r *report) checkCertificateHostNames(ctx context.Context, leaves []*x509.Certificate, host string) {
	var names []string
	for _, leaf := range leaves {
		if host != "" && tlsconf.MatchesHost(leaf, host) {
			return
		}
		names = append(names, tlsconf.CertificateHosts(leaf)...)
	}
	const remedy = "Issue it for the name or address that clients use (docs/tls.md)"
	named := resolveNames(ctx, names...)
	listensEverywhere := host == "" || net.ParseIP(host).IsUnspecified()
	hasPattern := slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "*") })
	// An address of another machine may be that of a load balancer.
	servesOtherMachines := hasPattern || slices.ContainsFunc(named, func(a netip.Addr) bool { return !a.IsLoopback() })
	isNamed := func(a netip.Addr) bool { return slices.Contains(named, a) }
	switch {
	case len(names) == 0:
		r.warn(certFileSetting, "the certificate names no host, so clients with sslmode=verify-full refuse it. %s", remedy)
	case listensEverywhere && !servesOtherMachines:
		r.warn(certFileSetting, "Fencepost listens on all addresses, but no name of the certificate (%s) resolves to one that other machines can use. %s", joinFirstFew(names), remedy)
	case listensEverywhere, slices.ContainsFunc(resolveNames(ctx, host), isNamed):
		r.printNote(certFileSetting, "clients with sslmode=verify-full must connect to one of: %s", joinFirstFew(names))
	default:
		r.warn(certFileSetting, "the certificate is for %s, so clients with sslmode=verify-full refuse it at the listening address %s. %s", joinFirstFew(names), host, remedy)
	}
}

// resolveNames returns the IP addresses of all names, and skips the names that do not resolve.
func resolveNames(ctx context.Context, names ...string) (all []netip.Addr) {
	for _, name := range names {
		found, _ := dns.DefaultCache.LookupNetIP(ctx, "ip", name)
		for _, address := range found {
			all = append(all, address.Unmap())
		}
	}
	return all
}
