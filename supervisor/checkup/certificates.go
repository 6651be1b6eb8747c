package checkup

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

const certificateKey = "client_tls_cert_file"

// checkCertificates looks at our own certificates as a client with sslmode=verify-full would. The settings have warned of the dates
// of each chain's first certificate.
func (r *report) checkCertificates(ctx context.Context, f *config.Fencepost) {
	settings := f.ClientTLS()
	if settings.Mode == tlsconf.Disable || settings.CertFile == "" {
		return
	}
	files, err := settings.Read()
	if err != nil {
		r.warn(certificateKey, "%v", err)
		return
	}
	var leaves []*x509.Certificate
	for _, chain := range files.Chains() {
		leaves = append(leaves, chain[0])
		for _, ca := range chain[1:] {
			if time.Now().After(ca.NotAfter) {
				r.warn(certificateKey, "the certificate of the CA %q expired on %s. Replace it", ca.Subject, ca.NotAfter.Format(time.DateOnly))
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, f.ServerConnectTimeout)
	defer cancel()
	for _, address := range f.ListenAddresses() {
		host, _, _ := net.SplitHostPort(address) // ListenAddresses has joined them.
		r.checkNames(ctx, leaves, host)
	}
}

// checkNames compares the certificates with one host of listen_addr.
func (r *report) checkNames(ctx context.Context, leaves []*x509.Certificate, host string) {
	var names []string
	for _, leaf := range leaves {
		if host != "" && tlsconf.IsValidFor(leaf, host) {
			return
		}
		names = append(names, tlsconf.HostsOf(leaf)...)
	}
	const remedy = "Issue it for the name or address that clients use (docs/tls.md)"
	named := addressesOf(ctx, names...)
	listensEverywhere := host == "" || net.ParseIP(host).IsUnspecified()
	hasPattern := slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "*") })
	// An address of another machine may be that of a load balancer.
	servesOtherMachines := hasPattern || slices.ContainsFunc(named, func(a netip.Addr) bool { return !a.IsLoopback() })
	isNamed := func(a netip.Addr) bool { return slices.Contains(named, a) }
	switch {
	case len(names) == 0:
		r.warn(certificateKey, "the certificate names no host, so clients with sslmode=verify-full refuse it. %s", remedy)
	case listensEverywhere && !servesOtherMachines:
		r.warn(certificateKey, "Fencepost listens on all addresses, but no name of the certificate (%s) resolves to one that other machines can use. %s", some(names), remedy)
	case listensEverywhere, slices.ContainsFunc(addressesOf(ctx, host), isNamed):
		r.note(certificateKey, "clients with sslmode=verify-full must connect to one of: %s", some(names))
	default:
		r.warn(certificateKey, "the certificate is for %s, so clients with sslmode=verify-full refuse it at the listening address %s. %s", some(names), host, remedy)
	}
}

// addressesOf leaves out the names that have no address.
func addressesOf(ctx context.Context, names ...string) (all []netip.Addr) {
	for _, name := range names {
		found, _ := dns.Default.LookupNetIP(ctx, "ip", name)
		for _, address := range found {
			all = append(all, address.Unmap())
		}
	}
	return all
}
