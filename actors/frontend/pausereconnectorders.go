package frontend

import (
	"maps"
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
)

// adminOrders are the operator's pause and reconnect orders, which apply to the next requests of an event loop's clients.
type adminOrders struct {
	// interceptsRequests is set while any order is in force, and while the process lingers or holds requests. An ordinary request has to
	// check only this flag.
	interceptsRequests bool
	pauses             map[string]*Vacate        // by subject
	reconnections      map[string]reconnectOrder // by database
	expiryTimer        eventloop.Timer
}

// orderExpiryInterval is how often the orders are checked, so that finished orders are dropped.
const orderExpiryInterval = 100 * time.Millisecond

// onOrdersChanged updates interceptsRequests and arms the expiry timer. It must be called after each change of the orders.
func (s *Sessions) onOrdersChanged() {
	o := &s.orders
	hasOrders := len(o.pauses) > 0 || len(o.reconnections) > 0
	o.interceptsRequests = hasOrders || s.departure.pingRefusals != nil || s.departure.heldClients != HoldNobody
	if hasOrders && !o.expiryTimer.Armed() {
		s.Loop.SetTimer(&o.expiryTimer, orderExpiryInterval)
	}
}

func (s *Sessions) expireOrders() {
	s.finishReconnections()
	maps.DeleteFunc(s.orders.pauses, func(_ string, m *Vacate) bool { return !s.anySessionBlocksPause(m) })
	s.onOrdersChanged()
}

func (s *Sessions) anySessionBlocksPause(m *Vacate) bool {
	for f := s.first; f != nil; f = f.next {
		if f.blocksPause(m) {
			return true
		}
	}
	return false
}

// tryInterceptRequest applies the orders to the client's bytes p. It reports false if no order has intercepted the bytes, and they must be
// served as usual.
func (f *Frontend) tryInterceptRequest(p []byte) bool {
	for _, m := range f.sessions.orders.pauses {
		if f.blocksPause(m) && f.tryInterceptForPause(p, m.Urgency) {
			return true
		}
	}
	if f.tryHoldRequest(p) {
		return true
	}
	if pings := f.sessions.departure.pingRefusals; pings != nil {
		return f.tryRefusePing(p, pings, pgerr.Shutdown)
	}
	r, isOrdered := f.sessions.orders.reconnections[f.Database]
	return isOrdered && f.mustReconnect(r) && f.tryRefusePing(p, r.Pings, pgerr.ReconnectOrdered)
}
