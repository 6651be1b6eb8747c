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

// joinLookupLimit is how long a silent DNS server can delay the start of a member.
const joinLookupLimit = 2 * time.Second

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
// the member listens on all addresses.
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

// fleetAdvertise returns the address that this member tells the others. If it is not valid, memberlist takes bind, or for an
// unspecified bind some private address of the machine.
func fleetAdvertise(f *config.Fleet, bind netip.AddrPort) netip.AddrPort {
	isChosen := f.Advertise != "" || f.Bind != "" || !bind.Addr().IsUnspecified()
	if isChosen {
		advertise, _ := netip.ParseAddrPort(f.Advertise) // The settings have been checked.
		return advertise
	}
	ctx, cancel := context.WithTimeout(context.Background(), joinLookupLimit)
	defer cancel()
	members := resolveJoin(ctx, f.Join)
	return netip.AddrPortFrom(addressFacing(members, routeSource), bind.Port())
}

// resolveJoin returns the addresses that the entries of join stand for.
func resolveJoin(ctx context.Context, join []string) (members []netip.Addr) {
	for _, entry := range join {
		host, _, _ := net.SplitHostPort(entry)               // The settings have been checked.
		addrs, _ := dns.Default.LookupNetIP(ctx, "ip", host) // The fleet's actor logs the names that have no address.
		members = append(members, addrs...)
	}
	return members
}

// addressFacing returns the address from which this machine reaches the members, or an invalid one. Its other addresses, such as that
// of Docker's bridge, may be useless to them.
func addressFacing(members []netip.Addr, sourceFor func(netip.Addr) netip.Addr) netip.Addr {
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
		// A machine's own name can stand for any of its addresses, so the route to another member is the better guide.
		own = cmp.Or(own, source)
	}
	return own
}

// routeSource returns the local address of the route to a host, or an invalid one. Connecting a UDP socket sends nothing.
func routeSource(host netip.Addr) netip.Addr {
	const anyPort = 1
	socket, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(host, anyPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer socket.Close()
	return socket.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
