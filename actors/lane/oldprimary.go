package lane

import (
	"slices"

	"fencepost/actors/lane/pool"
)

// This file keeps the clients of hosts that take turns (role any) away from an old primary. Its connections can outlive the failover, if
// the server was only frozen or cut off.

// leadsToOldPrimary reports whether the hosts take turns, and another of them has a higher timeline than this connection's server.
func (e *entry) leadsToOldPrimary() bool {
	hosts := e.hp.lane.spec.Hosts
	return hosts != nil && hosts.IsOldPrimary(e.b.Host())
}

// leaveOldPrimaries ends the connections to old primaries, and has the hosts of the other connections compared with their possible
// successors. It does nothing unless the hosts take turns.
func (hp *hostPool) leaveOldPrimaries() {
	hosts := hp.lane.spec.Hosts
	if hosts == nil {
		return
	}
	var outdated []*entry
	var checked []string
	hp.entries(func(e *entry) {
		switch {
		case !e.state.open():
		case e.leadsToOldPrimary():
			outdated = append(outdated, e)
		case !slices.Contains(checked, e.b.Host()):
			checked = append(checked, e.b.Host())
			hosts.LookForSuccessor(e.b.Host(), e.target())
		}
	})
	for _, e := range outdated {
		e.supersede("another host of its cluster has a higher timeline")
		hp.step(pool.Retire{Slot: e.slot})
	}
}
