package frontend

import "fencepost/internal/pgerr"

// RECONNECT_CLIENTS is a linger and a drain (departure.go) for the present clients of one database, in a process that stays.

// reconnection is a Reconnect whose deadline has not come.
type reconnection struct {
	*Reconnect
	// Clients with an ID above lastClient have connected since.
	lastClient uint64
}

func (s *Sessions) reconnect(m *Reconnect) {
	s.orders.reconnections[m.Database] = reconnection{Reconnect: m, lastClient: s.Deps.NextID()}
	s.reviewOrders()
}

// mustReconnect spares replication clients, because commits may be waiting for them, and clients that are still logging in.
func (f *Frontend) mustReconnect(r reconnection) bool {
	isOldClient := f.ID <= r.lastClient && f.startup == nil
	return isOldClient && f.Database == r.Database && !f.Replicates()
}

// finishReconnections ends the sessions that are left at their deadline.
func (s *Sessions) finishReconnections() {
	for database, r := range s.orders.reconnections {
		if r.Pings != nil && s.place.Now() < r.Deadline {
			continue
		}
		delete(s.orders.reconnections, database)
		s.forEach(func(f *Frontend) {
			endsAnyway := f.ending != nil && !f.isDrained() // A drain would spare the holder of an advisory lock.
			if f.mustReconnect(r) && !endsAnyway {
				f.drain(pgerr.ReconnectOrdered(), false)
			}
		})
	}
}
