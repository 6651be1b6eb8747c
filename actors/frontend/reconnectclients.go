package frontend

import "fencepost/internal/pgerr"

// RECONNECT_CLIENTS applies a linger and then a drain (shutdown.go) to the current clients of one database, while the process keeps
// running.

// reconnectOrder is a Reconnect message whose deadline has not passed.
type reconnectOrder struct {
	*Reconnect
	// Clients with an ID above lastClientID have connected after the order, and are not affected.
	lastClientID uint64
}

func (s *Sessions) startClientReconnect(m *Reconnect) {
	s.orders.reconnections[m.Database] = reconnectOrder{Reconnect: m, lastClientID: s.Deps.NextID()}
	s.expireOrders()
}

// mustReconnect reports whether the order applies to this client. It spares clients that are still logging in. It also spares replication
// clients, because commits may be waiting for them.
func (f *Frontend) mustReconnect(r reconnectOrder) bool {
	isOldClient := f.ID <= r.lastClientID && f.startup == nil
	return isOldClient && f.Database == r.Database && !f.IsReplication()
}

// finishReconnections removes each RECONNECT_CLIENTS order whose deadline has passed, or that has no linger (a period in which sessions end
// only in answer to a ping). The sessions that the order still applies to then end at their next transaction boundary.
func (s *Sessions) finishReconnections() {
	for database, r := range s.orders.reconnections {
		if r.Pings != nil && s.place.Now() < r.Deadline {
			continue
		}
		delete(s.orders.reconnections, database)
		s.forEach(func(f *Frontend) {
			// A session that is ending for a shutdown must still obey the order, because the drain may spare the holder of an advisory
			// lock.
			endsAnyway := f.ending != nil && !f.isEndingForShutdown()
			if f.mustReconnect(r) && !endsAnyway {
				f.endAfterTransaction(pgerr.ReconnectOrdered(), false)
			}
		})
	}
}
