package pgbouncer

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// normalizeListenAddr rewrites PgBouncer's listen_addr in the form that Fencepost accepts. PgBouncer allows empty entries, "*" together
// with other addresses, and short forms of IPv4 addresses.
func normalizeListenAddr(value string) string {
	hosts := strings.Fields(strings.ReplaceAll(value, ",", " "))
	if slices.Contains(hosts, "*") {
		return "*"
	}
	for i, host := range hosts {
		if ip, ok := numericIPv4(host); ok {
			hosts[i] = ip.String()
		}
	}
	return strings.Join(hosts, ", ")
}

// numericIPv4 reads an address as inet_aton(3) does: the last number fills the remaining bytes, so 0 is 0.0.0.0 and 127.1 is 127.0.0.1.
func numericIPv4(host string) (netip.Addr, bool) {
	var ip [4]byte
	parts := strings.Split(host, ".")
	if len(parts) > len(ip) {
		return netip.Addr{}, false
	}
	for i, part := range parts {
		size := 1
		if i == len(parts)-1 {
			size = len(ip) - i
		}
		n, err := strconv.ParseUint(part, 0, 8*size)
		if err != nil {
			return netip.Addr{}, false
		}
		copy(ip[i:], binary.BigEndian.AppendUint64(nil, n)[8-size:])
	}
	return netip.AddrFrom4(ip), true
}
