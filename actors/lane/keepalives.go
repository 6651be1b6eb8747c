package lane

import "fencepost/actors/lane/pool"

// Under a fleet's limit, the other members take the share of one whose machine is lost. So its connections must not stay on the server for
// the two hours of the usual TCP keepalives (docs/dev/decisions/0119-marks.md).

// wantsKeepalives reports whether new connections get backend.Keepalives. A host without the monitor's mark may be another pooler.
// A replication client has its own startup parameters, and wal_sender_timeout.
func (hp *hostPool) wantsKeepalives() bool {
	l := hp.lane
	return l.spec.HasFleetLimit && l.key.Replication == nil && l.spec.Shard.HasMark(hp.host)
}

// retireWithoutKeepalives replaces the connections that were opened before a reload added the limit, or before the monitor took its mark.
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
