package config

import (
	"fmt"
	"net/netip"
	"slices"
)

// ExpectsProxyHeaderFrom reports whether an address is in proxy_protocol_networks. The zero Addr, which stands for a Unix socket, is in no
// network.
func (c *Config) ExpectsProxyHeaderFrom(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return slices.ContainsFunc(c.balancers, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// parseProxyNetworks parses proxy_protocol_networks.
func parseProxyNetworks(r *reader, written []string) (networks []netip.Prefix) {
	at := []string{"fencepost", "proxy_protocol_networks"}
	for _, text := range written {
		p, err := netip.ParsePrefix(text)
		if addr, notAlone := netip.ParseAddr(text); notAlone == nil && addr.Zone() == "" {
			p, err = addr.Prefix(addr.BitLen())
		}
		const mappedBits = 96
		if p.Addr().Is4In6() && p.Bits() >= mappedBits {
			p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-mappedBits)
		}
		switch {
		case err != nil:
			r.problem(fmt.Sprintf(`must list addresses or networks, such as "10.0.0.5" or "10.0.1.0/24", which %q is not`, text), written, at...)
		case p != p.Masked(): // Masking would trust far more than the address that was written.
			r.problem(fmt.Sprintf("must not have bits set after the prefix length: write %q or %q for %q", p.Addr(), p.Masked(), text), written, at...)
		case p.Bits() == 0:
			r.warn("lets everybody who reaches the port claim any address: list only the load balancers", written, at...)
		}
		networks = append(networks, p)
	}
	return networks
}
