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

// A long PROXY header that arrives in pieces is stashed while the address is replaced.
func TestLongProxyHeadersLeaveNoShortageOfMemory(t *testing.T) {
	l := &loop{opt: &Options{Loops: 1}}
	for range maxStashedBytes/SmallReadSize + 1 {
		c := &Conn{loop: l, stash: make([]byte, SmallReadSize+1)}
		c.updateStashAccounting()
		SetRemoteAddr(c, netip.MustParseAddrPort("192.0.2.1:5"))
		c.stash = nil
		c.updateStashAccounting()
	}
	if l.IsShortOfMemory() {
		t.Errorf("reads stay small, because %d bytes still count as stashed", l.stashedBytes)
	}
}
