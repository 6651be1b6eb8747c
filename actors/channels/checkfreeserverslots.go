package channels

import (
	"strconv"

	"fencepost/actors/channels/registry"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/connreserve"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A connection that listens cannot be closed to make room for another connection. So a new listener first checks that it leaves the server
// enough connection slots for queries (decision 0106).

// slotsKeptForQueries is how many slots under max_connections the listeners leave free or to the pools. If there are fewer listeners than
// this number, each listener leaves one slot, so that a very small server can still have listeners.
const slotsKeptForQueries = 5

// capacityCheck is the state of a new listener's check for free connection slots.
type capacityCheck struct {
	neededSlots    int // slots that must be free, in addition to those that the pools hold
	hasTooFewSlots bool
}

// startCapacityCheck is the first step on a listener's new connection. It queries the server's free slots, unless this is the only
// listener.
func (l *listener) startCapacityCheck() {
	pooled, listeners := lane.Beside(l.backend)
	if listeners <= 1 {
		l.step(registry.Connected{}) // The client's own connection counts as the one slot for queries.
		return
	}
	places := min(listeners, slotsKeptForQueries)
	if limit := l.spec.ServerLimit; limit > 0 {
		places = min(places, limit+1) // The pools cannot use more, and one slot is for other programs.
	}
	l.roomCheck = &capacityCheck{neededSlots: places - pooled}
	l.ask(countsPlaces, connreserve.FreeSlotsQuery)
}

func (c *capacityCheck) handleFreeSlotsRow(row []byte) {
	columns, ok := wire.Columns(row, 1)
	if !ok {
		return
	}
	free, err := strconv.Atoi(string(columns[0]))
	c.hasTooFewSlots = err == nil && free < c.neededSlots
}

// finishCapacityCheck closes the listener's connection if the server has too few free slots, and otherwise admits the listener. It also
// admits the listener if the server has refused the query.
func (l *listener) finishCapacityCheck() {
	check := l.roomCheck
	l.roomCheck = nil
	if check.hasTooFewSlots {
		l.giveBack(pool.Broken)
		l.unreachable(pgerr.NoConnectionForListen("the server's max_connections"))
		return
	}
	l.step(registry.Connected{})
}
