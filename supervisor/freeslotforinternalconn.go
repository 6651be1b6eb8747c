package supervisor

import (
	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/connreserve"
)

// askLanesToFreeConnection sends a request of the connection reserve to the lanes of all event loops, so that a pool closes a server
// connection. It does not block.
func (t *tree) askLanesToFreeConnection(c *connreserve.SlotRequest) {
	for _, p := range t.lanes {
		t.s.system.Root.Send(p, &lane.MakeWay{Claim: c})
	}
}

// internalDialer returns the dialer for the internal connections that standby reads depend on. If a server is full, the pools give up a
// connection for them.
func (s *Fencepost) internalDialer() backend.Dialer {
	return backend.SlotReclaimingDialer{Dialer: s.parts.Dialer, Reserve: s.room}
}
