package permits

import (
	"slices"

	"fencepost/internal/mono"
	"fencepost/internal/pgerr"
)

// scope is the kind of a limit. Shares are divided in this order, so narrow limits come before wide ones.
type scope uint8

const (
	ofPool scope = iota
	ofDatabase
	ofUser
	ofServer
	ofListeners // one less than ofFleet
	ofFleet
	// The server has shown these by refusing a login (shown.go).
	shownForDatabase
	shownForRole
	shownForServer
	scopes
)

// settings are the names by which an operator knows the limits that pools share.
var settings = [scopes]string{
	ofDatabase:       "max_db_connections",
	ofUser:           "max_user_connections",
	ofServer:         "max_server_connections",
	ofListeners:      "fleet_max_server_connections",
	ofFleet:          "fleet_max_server_connections",
	shownForDatabase: pgerr.LimitOfDatabase,
	shownForRole:     pgerr.LimitOfRole,
	shownForServer:   pgerr.LimitOfServer,
}

// limit is one limit on one server. Its queue is empty unless it is full, or has only its headroom left.
type limit struct {
	server   *server
	scope    scope
	name     string
	accounts []*account // in the order in which they came, which breaks ties

	size    int // or NoLimit
	reserve int // reserve_pool_size
	used    int // permits that are handed out or offered
	leaving int // of those, so many belong to connections that are being closed for others
	kept    int // free places that are set aside; see Seat.keep

	extras   int // permits of used that are for extra connections
	tenancy  tenancy
	retained int // see server.retainHeadroom

	queue   queue
	waiting [ranks]int
	askAt   mono.Time // when the holders may be asked again
	shown   *shown    // nil unless the server has refused a login lately
}

// limit finds or makes a limit that pools share.
func (v *server) limit(of scope, name string) *limit {
	if v.limits[of] == nil {
		v.limits[of] = map[string]*limit{}
	}
	if v.limits[of][name] == nil {
		v.limits[of][name] = &limit{server: v, scope: of, name: name, size: NoLimit}
	}
	return v.limits[of][name]
}

// remove takes an account off the limit, which is forgotten with its last one.
func (l *limit) remove(a *account) {
	l.accounts = without(l.accounts, a)
	if len(l.accounts) == 0 {
		delete(l.server.limits[l.scope], l.name)
	}
}

func without[T comparable](list []T, item T) []T {
	at := slices.Index(list, item)
	return slices.Delete(list, at, at+1)
}

// places is the size that holds now.
func (l *limit) places() int {
	if l.scope == ofFleet && l.size > 0 {
		return max(l.size, l.server.leastPlaces())
	}
	return l.size
}

func (l *limit) hasRoomFor(s *Seat) bool {
	if l.size == NoLimit {
		return true
	}
	if s.isExtra {
		return l.scope == ofPool || l.hasRoomForExtra(s)
	}
	free := l.placesFor(s) - l.used - l.kept
	if slices.Contains(s.kept, l) {
		free++
	}
	if s.want.IsOverdue {
		free += l.reserve
		// A client holds a pooled connection until its listener is connected. If such clients hold all places, none would ever be free.
		if l.scope == ofFleet && s.account.pool.Listens {
			free++
		}
	}
	return free > 0
}

// excess is the number of connections above the limit.
func (l *limit) excess() int {
	if l.size == NoLimit {
		return 0
	}
	return max(l.used-l.places()-l.reserve, 0)
}

// setSize must be followed by enforce.
func (l *limit) setSize(size int) {
	if size != l.size {
		l.size, l.askAt = size, 0
	}
}

// enforce hands out the places that these limits have gained, and asks for those that they lack.
func enforce(limits ...*limit) {
	serve(limits...)
	for _, l := range limits {
		l.ask()
	}
}
