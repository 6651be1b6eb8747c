package lane

import "fencepost/actors/lane/pool"

// Under a fleet's connection limit, the other members take over the share of a member whose machine is lost. So that member's connections
// must not stay on the server for the two hours of the usual TCP keepalives (docs/dev/decisions/0119-marks.md).

// wantsKeepalives reports whether new connections ask the server for TCP keepalives (backend.ServerSideKeepaliveDialer). They do if
// fleet_max_server_connections is set, with two exceptions. A host is excluded if the monitor holds no liveness lock there (the advisory
// lock that shows that this member runs), because the host may be another pooler. A replication client is excluded, because it has its own
// startup parameters, and wal_sender_timeout.
func (hp *hostPool) wantsKeepalives() bool {
	l := hp.lane
	return l.spec.HasFleetLimit && l.key.Replication == nil && l.spec.Shard.HoldsLivenessLock(hp.host)
}

// retireWithoutKeepalives replaces the connections that should have TCP keepalives but lack them. They were opened before a reload set
// fleet_max_server_connections, or before the monitor took its liveness lock on the host (see wantsKeepalives).
func (hp *hostPool) retireWithoutKeepalives() {
	if !hp.wantsKeepalives() {
		return
	}
	var outdated []*pool.Slot
	hp.entries(func(e *entry) {
		if e.state.open() && !e.wantedKeepalives && !e.slot.Retiring() {
			outdated = append(outdated, e.slot)
		}
	})
	for _, s := range outdated {
		hp.step(pool.Retire{Slot: s})
	}
}
