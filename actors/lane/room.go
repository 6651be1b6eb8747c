package lane

import (
	"slices"

	"fencepost/actors/lane/pool"
	"fencepost/internal/room"
)

// login is how the connections of a host pool count towards the server's limits.
func (hp *hostPool) login() room.Login {
	return room.Login{Host: hp.host, User: hp.lane.key.ServerUser, Database: hp.lane.spec.DBName}
}

// makeWay offers an idle connection to a claim. Otherwise the connections are offered as they come to rest.
func (hp *hostPool) makeWay(c *room.Claim) {
	if !c.Limit.Counts(hp.login()) {
		return
	}
	c.Report(hp.opened())
	var idle *entry
	hp.entries(func(e *entry) {
		if e.slot.State() == pool.Idle {
			idle = e
		}
	})
	if idle != nil && idle.giveTo(c) {
		return
	}
	hp.claims = slices.DeleteFunc(hp.claims, func(old *room.Claim) bool { return old.Limit == c.Limit })
	hp.claims = append(hp.claims, c)
}

// offerToClaims offers a connection that is about to rest. A claim that declines is shown again if it still stands.
func (e *entry) offerToClaims() {
	claims := e.hp.claims
	e.hp.claims = nil
	for i, c := range claims {
		if e.giveTo(c) {
			e.hp.claims = claims[i+1:]
			return
		}
	}
}

// giveTo has the connection closed as soon as it is at rest, if the claim takes it.
func (e *entry) giveTo(c *room.Claim) bool {
	if !c.Meet() {
		return false
	}
	e.log(e.hp.lane.deps.Log.Warn()).Msg("the server has no room for one of Fencepost's own connections, so a pooled connection is closed")
	e.hp.step(pool.Retire{Slot: e.slot, Why: pool.WhyYielded})
	return true
}
