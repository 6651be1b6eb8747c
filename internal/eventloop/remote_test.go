package eventloop

import (
	"net/netip"
	"testing"
)

// Whatever the balancer's address was, an IPv4 client needs no memory beside its connection.
func TestAnotherRemoteAddr(t *testing.T) {
	addrs := map[string]bool{"192.0.2.1:5": true, "192.0.2.2:0": false, "[2001:db8::1]:6": false}
	for balancer := range addrs {
		for client, small := range addrs {
			c := new(Conn)
			SetRemoteAddr(c, netip.MustParseAddrPort(balancer))
			SetRemoteAddr(c, netip.MustParseAddrPort(client))
			if got := c.RemoteAddr().String(); got != client || small && c.rare != nil {
				t.Errorf("%s behind %s: %s, %+v", client, balancer, got, c.rare)
			}
		}
	}
}
