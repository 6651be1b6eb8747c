package supervisor

import (
	"net"
	"net/netip"
	"slices"

	"fencepost/internal/config"
)

// fleetBind returns the address on which this member listens for the others.
func fleetBind(f *config.Fleet) (netip.AddrPort, error) {
	if f.Bind != "" {
		return netip.ParseAddrPort(f.Bind)
	}
	networks, err := net.InterfaceAddrs()
	if err != nil {
		return netip.AddrPort{}, err
	}
	var own []netip.Addr
	for _, network := range networks {
		if prefix, err := netip.ParsePrefix(network.String()); err == nil {
			own = append(own, prefix.Addr())
		}
	}
	return defaultBind(f.Join, own)
}

// defaultBind prefers an entry of join that is one of the machine's own addresses, because the others evidently reach that one. Otherwise
// the member listens on all addresses, and memberlist announces the machine's private one.
func defaultBind(join []string, own []netip.Addr) (netip.AddrPort, error) {
	for _, entry := range join {
		if addr, err := netip.ParseAddrPort(entry); err == nil && slices.Contains(own, addr.Addr()) {
			return addr, nil
		}
	}
	port := config.DefaultFleetPort
	if len(join) > 0 {
		_, port, _ = net.SplitHostPort(join[0]) // The settings have been checked.
	}
	return netip.ParseAddrPort(net.JoinHostPort("0.0.0.0", port))
}
