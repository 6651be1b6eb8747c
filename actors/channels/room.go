package channels

import (
	"strconv"

	"fencepost/actors/channels/registry"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/room"
	"fencepost/internal/wire"
)

// A connection that listens cannot make way for another. So a new one first checks that it leaves the server room for queries (decision 0106).

// placesForQueries is how many places under max_connections the listeners leave free or to the pools. If there are fewer listeners than
// that, they leave one place each, so that a very small server can have some.
const placesForQueries = 5

// roomCheck is the state of that check.
type roomCheck struct {
	needed    int // free places, beside those that the pools have
	hasFailed bool
}

// checkRoom begins the use of a new connection.
func (l *listener) checkRoom() {
	pooled, listeners := lane.Beside(l.backend)
	if listeners <= 1 {
		l.step(registry.Connected{}) // The client's own connection is the one place.
		return
	}
	places := min(listeners, placesForQueries)
	if limit := l.spec.ServerLimit; limit > 0 {
		places = min(places, limit+1) // The pools cannot use more, and one place is for other programs.
	}
	l.roomCheck = &roomCheck{needed: places - pooled}
	l.ask(countsPlaces, room.FreePlacesQuery)
}

func (c *roomCheck) takeFreePlaces(row []byte) {
	columns, ok := wire.Columns(row, 1)
	if !ok {
		return
	}
	free, err := strconv.Atoi(string(columns[0]))
	c.hasFailed = err == nil && free < c.needed
}

// finishRoomCheck also admits the listener if the server has refused the query.
func (l *listener) finishRoomCheck() {
	check := l.roomCheck
	l.roomCheck = nil
	if check.hasFailed {
		l.giveBack(pool.Broken)
		l.unreachable(pgerr.NoRoomToListen("the server's max_connections"))
		return
	}
	l.step(registry.Connected{})
}
