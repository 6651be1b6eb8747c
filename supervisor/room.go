package supervisor

import (
	"fencepost/actors/backend"
	"fencepost/actors/lane"
	"fencepost/internal/room"
)

// makeWay shows a claim to the pools on all event loops. It does not block.
func (t *tree) makeWay(c *room.Claim) {
	for _, p := range t.lanes {
		t.s.system.Root.Send(p, &lane.MakeWay{Claim: c})
	}
}

// ownDialer opens the connections that standby reads depend on.
func (s *Fencepost) ownDialer() backend.Dialer {
	return backend.OwnDialer{Dialer: s.parts.Dialer, Room: s.room}
}
