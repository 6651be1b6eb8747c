package supervisor

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

func TestDefaultBind(t *testing.T) {
	t.Parallel()
	own := []netip.Addr{netip.MustParseAddr("172.17.0.1"), netip.MustParseAddr("10.0.0.10")}
	for join, want := range map[string]string{
		"":                             "0.0.0.0:7946",
		"fleet.test:8000":              "0.0.0.0:8000",
		"10.0.0.9:7946":                "0.0.0.0:7946",
		"10.0.0.9:7946 10.0.0.10:7947": "10.0.0.10:7947",
	} {
		if got, err := defaultBindAddress(strings.Fields(join), own); err != nil || got.String() != want {
			t.Errorf("join %q: %v, %v; want %s", join, got, err, want)
		}
	}
}

func TestAddressFacingTheMembers(t *testing.T) {
	t.Parallel()
	routes := map[string]string{
		"127.0.1.1": "127.0.0.1", "172.17.0.1": "172.17.0.1", "192.168.0.9": "192.168.0.9", "192.168.0.10": "192.168.0.9", "fd00::10": "fd00::9",
	}
	sourceFor := func(host netip.Addr) netip.Addr {
		source, _ := netip.ParseAddr(routes[host.String()])
		return source
	}
	for listed, want := range map[string]string{
		"192.168.0.9":             "192.168.0.9",
		"172.17.0.1 192.168.0.10": "192.168.0.9",
		"127.0.1.1 192.168.0.10":  "192.168.0.9",
		"fd00::10 192.168.0.10":   "192.168.0.9",
		"10.0.0.1 fd00::10":       "fd00::9",
		"127.0.1.1":               "invalid IP",
	} {
		var members []netip.Addr
		for text := range strings.FieldsSeq(listed) {
			members = append(members, netip.MustParseAddr(text))
		}
		if got := localAddressToward(members, sourceFor); got.String() != want {
			t.Errorf("members %s: %v; want %s", listed, got, want)
		}
	}
}

// Without bind and advertise, a member tells the others the address from which it reaches join, unless that is a loopback address.
func TestAdvertisedAddressFollowsJoin(t *testing.T) {
	t.Parallel()
	everywhere := netip.MustParseAddrPort("0.0.0.0:7946")
	for _, network := range try.Get(net.InterfaceAddrs()) {
		own := netip.MustParsePrefix(network.String()).Addr()
		if !own.Is4() {
			continue
		}
		entry := netip.AddrPortFrom(own, everywhere.Port())
		got := fleetAdvertiseAddress(&config.Fleet{Join: []string{entry.String()}}, everywhere)
		if isAdvertised := got == entry; isAdvertised != own.IsGlobalUnicast() {
			t.Errorf("join %v: the member advertises %v", entry, got)
		}
	}
}
