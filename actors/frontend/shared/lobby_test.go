package shared

import (
	"net/netip"
	"testing"
)

// Who fills the lobby is who has to leave it, the oldest first; a prefix of IPv6 counts as one address.
func TestLobby(t *testing.T) {
	var l Lobby
	out := map[string]int{}
	enter := func(addr string) *Guest {
		a, _ := netip.ParseAddr(addr)
		g := new(Guest)
		l.Enter(g, a, 4, func() { out[addr]++ })
		return g
	}
	good := enter("10.0.0.1")
	enter("")
	for range 20 {
		enter("10.0.0.2")
	}
	if l.Len() != 4 || out["10.0.0.2"] != 18 || len(out) != 1 {
		t.Errorf("%d inside, out %v", l.Len(), out)
	}
	for _, a := range []string{"fe80::1", "fe80::2", "fe80::3"} { // 2, 1, 1: the oldest of the heaviest, then of all
		enter(a)
	}
	if out["10.0.0.2"] != 19 && out["fe80::1"] != 1 {
		t.Errorf("out %v", out)
	}
	good.Leave()
	good.Leave()
	new(Guest).Leave()
	if n := l.Len(); n != 3 || out["10.0.0.1"] != 0 {
		t.Errorf("%d inside, out %v", n, out)
	}
}
