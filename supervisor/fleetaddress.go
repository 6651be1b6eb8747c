package supervisor

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/dns"
)

// joinLookupTimeout is how long a silent DNS server can delay the start of a member.
const joinLookupTimeout = 2 * time.Second

// fleetBindAddress returns the address on which this member listens for the others.
func fleetBindAddress(f *config.Fleet) (netip.AddrPort, error) {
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
	return defaultBindAddress(f.Join, own)
}

// defaultBindAddress returns the fleet's listening address if the settings have no bind. It prefers an entry of join that is one of the
// machine's own addresses, because the other members evidently reach that address. Otherwise the member listens on all addresses.
func defaultBindAddress(join []string, own []netip.Addr) (netip.AddrPort, error) {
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

// fleetAdvertiseAddress returns the address that this member advertises to the other members. If the result is not a valid address,
// memberlist uses bind instead, or some private address of the machine if bind is unspecified.
func fleetAdvertiseAddress(f *config.Fleet, bind netip.AddrPort) netip.AddrPort {
	isChosen := f.Advertise != "" || f.Bind != "" || !bind.Addr().IsUnspecified()
	if isChosen {
		advertise, _ := netip.ParseAddrPort(f.Advertise) // The settings have been checked.
		return advertise
	}
	ctx, cancel := context.WithTimeout(context.Background(), joinLookupTimeout)
	defer cancel()
	members := resolveJoinAddresses(ctx, f.Join)
	return netip.AddrPortFrom(localAddressToward(members, routeSourceAddress), bind.Port())
}

// resolveJoinAddresses returns the addresses that the entries of join stand for.
func resolveJoinAddresses(ctx context.Context, join []string) (members []netip.Addr) {
	for _, entry := range join {
		host, _, _ := net.SplitHostPort(entry)                    // The settings have been checked.
		addrs, _ := dns.DefaultCache.LookupNetIP(ctx, "ip", host) // The fleet's actor logs the names that have no address.
		members = append(members, addrs...)
	}
	return members
}

// localAddressToward returns the local address from which this machine reaches the members, or an invalid address if there is none. The
// members may be unable to reach the machine's other addresses, such as the address of Docker's bridge.
func localAddressToward(members []netip.Addr, sourceFor func(netip.Addr) netip.Addr) netip.Addr {
	var own netip.Addr
	// DNS shuffles its answers. Sorting them gives a restarted member the same address, and puts IPv4 first.
	for _, member := range slices.SortedFunc(slices.Values(members), netip.Addr.Compare) {
		source := sourceFor(member)
		if !source.IsGlobalUnicast() {
			continue
		}
		if source != member {
			return source
		}
		// This entry is the machine itself. Its name can resolve to any of its addresses, so the route to another member is preferred.
		own = cmp.Or(own, source)
	}
	return own
}

// routeSourceAddress returns the local address of the route to a host, or an invalid address if there is no route. It connects a UDP
// socket, which sends nothing.
func routeSourceAddress(host netip.Addr) netip.Addr {
	const anyPort = 1
	socket, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(host, anyPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer socket.Close()
	return socket.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
