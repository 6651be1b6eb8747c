package lane

import (
	"slices"

	"fencepost/actors/lane/pool"
	"fencepost/internal/connreserve"
)

// connReserveLogin returns the host, user and database under which this pool's connections count towards the server's limits.
func (hp *hostPool) connReserveLogin() connreserve.Login {
	return connreserve.Login{Host: hp.host, User: hp.lane.key.ServerUser, Database: hp.lane.spec.DBName}
}

// freeConnForReserve offers to close an idle connection, to make room on a full server for one of Fencepost's internal connections. c is
// the request for that room, and is ignored unless its connection limit applies to this pool. If no connection is closed, the request is
// kept, and connections are offered to it as they become idle.
func (hp *hostPool) freeConnForReserve(c *connreserve.SlotRequest) {
	if !c.Limit.AppliesTo(hp.connReserveLogin()) {
		return
	}
	c.AddPooledConnections(hp.opened())
	var idle *entry
	hp.entries(func(e *entry) {
		if e.slot.State() == pool.Idle {
			idle = e
		}
	})
	if idle != nil && idle.closeForReserve(c) {
		return
	}
	hp.claims = slices.DeleteFunc(hp.claims, func(old *connreserve.SlotRequest) bool { return old.Limit == c.Limit })
	hp.claims = append(hp.claims, c)
}

// offerToReserveRequests offers to close a connection that is about to become idle. The offer goes to the pending requests for room for
// Fencepost's internal connections on a full server. A request that declines is dropped, because package connreserve asks again if it still
// needs the room.
func (e *entry) offerToReserveRequests() {
	claims := e.hp.claims
	e.hp.claims = nil
	for i, c := range claims {
		if e.closeForReserve(c) {
			e.hp.claims = claims[i+1:]
			return
		}
	}
}

// closeForReserve offers to close the connection for c, which is a request to make room on a full server for one of Fencepost's internal
// connections. It reports whether c has accepted. The connection is then closed as soon as it is idle.
func (e *entry) closeForReserve(c *connreserve.SlotRequest) bool {
	if !c.OfferConnectionToClose() {
		return false
	}
	e.log(e.hp.lane.deps.Log.Warn()).Msg("the server has no room for one of Fencepost's own connections, so a pooled connection is closed")
	e.hp.step(pool.Retire{Slot: e.slot, Why: pool.WhyYielded})
	return true
}
