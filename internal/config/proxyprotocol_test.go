package config

import (
	"net/netip"
	"strings"
	"testing"
)

func TestProxyProtocolNetworks(t *testing.T) {
	text := func(list string) string { return "[fencepost]\nproxy_protocol_networks = [" + list + "]\n" + minimal }
	c := load(t, text(`"10.0.0.0/8", "192.0.2.1", "::ffff:198.51.100.0/120", "fe80::/10"`))
	for addr, want := range map[string]bool{
		"10.1.2.3": true, "::ffff:10.1.2.3": true, "11.0.0.1": false, "192.0.2.1": true, "192.0.2.2": false, "198.51.100.7": true,
		"fe80::1%eth0": true, "::1": false, "a Unix socket": false,
	} {
		if a, _ := netip.ParseAddr(addr); c.ExpectsProxyHeaderFrom(a) != want {
			t.Errorf("%s: want %v", addr, want)
		}
	}
	for list, want := range map[string]string{
		`"balancer"`: "must list", `"10.0.0.0/33"`: "must list", `"fe80::1%eth0"`: "must list", `"10.0.0.5/8"`: `"10.0.0.5" or "10.0.0.0/8"`,
	} {
		if _, err := Parse("fencepost.toml", []byte(text(list))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", list, err)
		}
	}
	if got := len(load(t, text(`"0.0.0.0/0"`)).Warnings()) - len(c.Warnings()); got != 1 {
		t.Errorf("%d warnings of a network with every address", got)
	}
}
