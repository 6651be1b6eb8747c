package permits

import (
	"slices"

	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
)

// limitScope says what a connection limit applies to, such as a pool, a database or a server. The limits are divided into shares in the
// order of these values, so narrow limits come before wide ones.
type limitScope uint8

const (
	poolScope limitScope = iota
	// wholePoolScope is pool_size for all accounts of a pool together, which differ in PoolKey.LoginSettings. It has no size while the pool
	// has only one account.
	wholePoolScope
	databaseScope
	userScope
	serverScope
	listenerScope // counts only listeners; its size is one less than that of fleetScope
	fleetScope
	// These limits are learned when the server refuses a login (learnedlimit.go).
	learnedDatabaseScope
	learnedRoleScope
	learnedServerScope
	scopeCount
)

// limitNames are the names by which an operator knows the limits that pools share.
var limitNames = [scopeCount]string{
	databaseScope:        "max_db_connections",
	userScope:            "max_user_connections",
	serverScope:          "max_server_connections",
	listenerScope:        "fleet_max_server_connections",
	fleetScope:           "fleet_max_server_connections",
	learnedDatabaseScope: pgerr.DatabaseConnectionLimit,
	learnedRoleScope:     pgerr.RoleConnectionLimit,
	learnedServerScope:   pgerr.ServerConnectionLimit,
}

// limit is one connection limit on one server. A slot is the room for one connection. Lanes wait in the limit's queue only while every slot
// is used, reserved or part of the headroom, which is kept free of ordinary work.
type limit struct {
	server   *serverLimits
	scope    limitScope
	name     string
	accounts []*poolAccount // in the order in which they were added, which breaks ties

	size          int // or NoLimit
	reserve       int // reserve_pool_size
	used          int // permits that are handed out or offered
	closing       int // permits in used that are about to be released, for example because their connections are being closed
	reservedSlots int // free slots that are set aside; see LaneAccount.reserveSlot

	quickConns   int // permits in used that are for quick connections
	poolStats    poolStats
	retainedSize int // see serverLimits.retainHeadroom

	queue         waitQueue
	waitersByRank [rankCount]int
	nextReclaimAt monotime.Time // when lanes may be asked again to close connections
	learned       *learnedLimit // nil unless the server has refused a login lately
}

// limit finds or makes a limit that pools share.
func (v *serverLimits) limit(of limitScope, name string) *limit {
	if v.limits[of] == nil {
		v.limits[of] = map[string]*limit{}
	}
	if v.limits[of][name] == nil {
		v.limits[of][name] = &limit{server: v, scope: of, name: name, size: NoLimit}
	}
	return v.limits[of][name]
}

// remove takes an account off the limit. The limit is deleted with its last account.
func (l *limit) remove(a *poolAccount) {
	l.accounts = without(l.accounts, a)
	if len(l.accounts) == 0 {
		delete(l.server.limits[l.scope], l.name)
	}
}

func without[T comparable](list []T, item T) []T {
	at := slices.Index(list, item)
	return slices.Delete(list, at, at+1)
}

// effectiveSize returns the size that is in force. It differs from size only for the fleet's limit. Unless that limit is 0, it is raised to
// the number of slots that this member cannot give up (minSlots).
func (l *limit) effectiveSize() int {
	if l.scope == fleetScope && l.size > 0 {
		return max(l.size, l.server.minSlots())
	}
	return l.size
}

func (l *limit) hasRoomFor(s *LaneAccount) bool {
	if l.size == NoLimit {
		return true
	}
	if s.isQuickWaiter {
		return l.scope <= wholePoolScope || l.hasRoomForQuick(s)
	}
	free := l.slotsFor(s) - l.used - l.reservedSlots
	if slices.Contains(s.reservedAt, l) {
		free++
	}
	if s.request.MayUseReservePool {
		free += l.reserve
		// A client holds a pooled connection until its listener is connected. If such clients held all slots, none would ever become free.
		if l.scope == fleetScope && s.account.pool.IsListener {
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
	return max(l.used-l.effectiveSize()-l.reserve, 0)
}

// setSize changes the limit's size. The caller must then call enforceLimits.
func (l *limit) setSize(size int) {
	if size != l.size {
		l.size = size
		l.nextReclaimAt = 0
	}
}

// enforceLimits offers the free slots of the given limits to waiting lanes, and asks lanes to close connections where slots are lacking.
func enforceLimits(limits ...*limit) {
	offerFreeSlots(limits...)
	for _, l := range limits {
		l.requestReclaim()
	}
}
