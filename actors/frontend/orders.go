package frontend

import (
	"maps"
	"time"

	"fencepost/internal/eventloop"
	"fencepost/internal/pgerr"
)

// sessionOrders are the operator's orders that act on what the clients of a loop send next.
type sessionOrders struct {
	// intercepts is set while there is such an order, or the process lingers or holds requests. It is all that an ordinary request has to check.
	intercepts    bool
	vacates       map[string]*Vacate      // by subject
	reconnections map[string]reconnection // by database
	review        eventloop.Timer
}

// reviewPeriod is how soon an order is dropped when it is over.
const reviewPeriod = 100 * time.Millisecond

// watchOrders is called after each change of the orders.
func (s *Sessions) watchOrders() {
	o := &s.orders
	hasOrders := len(o.vacates) > 0 || len(o.reconnections) > 0
	o.intercepts = hasOrders || s.departure.pings != nil || s.departure.heldClients != HoldNobody
	if hasOrders && !o.review.Armed() {
		s.Loop.SetTimer(&o.review, reviewPeriod)
	}
}

func (s *Sessions) reviewOrders() {
	s.finishReconnections()
	maps.DeleteFunc(s.orders.vacates, func(_ string, m *Vacate) bool { return !s.anyMustVacate(m) })
	s.watchOrders()
}

func (s *Sessions) anyMustVacate(m *Vacate) bool {
	for f := s.first; f != nil; f = f.next {
		if f.mustVacate(m) {
			return true
		}
	}
	return false
}

// intercept offers the client's bytes p to the orders. It reports false if they are to be served as usual.
func (f *Frontend) intercept(p []byte) bool {
	for _, m := range f.sessions.orders.vacates {
		if f.mustVacate(m) && f.vacatesBefore(p, m.Urgency) {
			return true
		}
	}
	if f.holdsRequest(p) {
		return true
	}
	if pings := f.sessions.departure.pings; pings != nil {
		return f.interceptsPing(p, pings, pgerr.Shutdown)
	}
	r, isOrdered := f.sessions.orders.reconnections[f.Database]
	return isOrdered && f.mustReconnect(r) && f.interceptsPing(p, r.Pings, pgerr.ReconnectOrdered)
}
