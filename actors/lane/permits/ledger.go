// Package permits counts a process's server connections against their limits, and decides which pool gets the next one and which must
// close one. A permit is the right to one connection. It counts under all limits of its pool at once.
//
// A Ledger has an account for each pool on each server, and each lane of that pool has a Seat there. A seat that gets no permit waits in
// the queue of a full limit (queue.go). Its rank there depends on its pool's share (shares.go), and decides which connections other seats
// close for it (yield.go). A limit keeps a few places for quick transactions (headroom.go). Decision 0106 has the reasons.
//
// Everything is safe for any goroutine. The package has no timer: seats call Report at their ticks.
package permits

import (
	"maps"
	"sync"
	"time"

	"fencepost/internal/mono"
)

// NoLimit is the size of a limit that is not set.
const NoLimit = -1

// Ledger has the permits of a process. The zero value is not usable.
type Ledger struct {
	mu      sync.Mutex // guards everything in this package; no Lane is called while it is held
	now     mono.Time  // set by lock
	calls   []func()   // to lanes, made by unlock
	servers map[string]*server

	fleetLimits map[string]int // by host
	fleetOthers int
}

// server has the accounts and limits of one host.
type server struct {
	ledger   *Ledger
	accounts map[Pool]*account
	limits   [scopes]map[string]*limit // by the name of the database or user, if the scope has one
	// Every account is under fleet, and those that listen are under listeners too.
	fleet, listeners *limit
	divideAt         mono.Time // when the shares are out of date
	quickestLogin    time.Duration
	logins           int // that are under way for queries
	demand           int // as of the last division, within the member's own limits
}

// NewLedger makes a Ledger without limits.
func NewLedger() *Ledger { return &Ledger{servers: map[string]*server{}, fleetOthers: NoLimit} }

func (g *Ledger) lock() {
	g.mu.Lock()
	g.now = mono.Now()
}

func (g *Ledger) unlock() {
	calls := g.calls
	g.calls = nil
	g.mu.Unlock()
	for _, call := range calls {
		call()
	}
}

func (g *Ledger) server(host string) *server {
	if known := g.servers[host]; known != nil {
		return known
	}
	v := &server{ledger: g, accounts: map[Pool]*account{}, quickestLogin: longestTurn}
	v.fleet = v.limit(ofFleet, "")
	v.listeners = &limit{server: v, scope: ofListeners}
	v.setFleetLimit(host)
	g.servers[host] = v
	return v
}

// SetFleetLimits gives each server an outer limit, which counts pools and listeners. others holds for the hosts that byHost does not
// name. 0 allows no connection, and NoLimit any number. Connections above a limit are closed as they come to rest. Listeners are not
// closed, and under a limit above 0 one connection for queries is allowed beside them.
func (g *Ledger) SetFleetLimits(byHost map[string]int, others int) {
	g.lock()
	defer g.unlock()
	g.fleetLimits, g.fleetOthers = maps.Clone(byHost), others
	for host, v := range g.servers {
		v.setFleetLimit(host)
	}
}

func (v *server) setFleetLimit(host string) {
	size, isNamed := v.ledger.fleetLimits[host]
	if !isNamed {
		size = v.ledger.fleetOthers
	}
	v.fleet.setSize(size)
	v.retainHeadroom()
	if size > 0 {
		size--
	}
	v.listeners.setSize(size)
	enforce(v.listeners, v.fleet)
}

// Load is what a member wants and has at one server. Demand and Held include listeners, and at least one place for queries beside them.
type Load struct {
	Demand    int // at its peak in the last few seconds, and within the member's own limits, plus headroom while there is work
	Held      int // includes logins that are under way, and headroom that the member retains above its share
	Listeners int // that are connected
	// LongHeld counts the places that a waiting client cannot get soon: those of listeners, the headroom, and the connections that one
	// client has had for StuckAfter. The newest of those clients has had its connection for LongHeldFor.
	LongHeld    int
	LongHeldFor time.Duration
}

// Loads returns the load of each host that has a pool.
func (g *Ledger) Loads() map[string]Load {
	g.lock()
	defer g.unlock()
	loads := make(map[string]Load, len(g.servers))
	for host, v := range g.servers {
		v.divide()
		v.retainHeadroom()
		least := v.leastPlaces()
		load := Load{Demand: max(v.demand, least), Held: max(v.fleet.used, least), Listeners: v.listeners.used}
		if v.fleet.retains() {
			load.Held = max(load.Held, v.fleet.retained)
		}
		load.LongHeld, load.LongHeldFor = v.longHeld()
		loads[host] = load
	}
	return loads
}

func (v *server) longHeld() (count int, newestFor time.Duration) {
	var all LongLeases
	for s := range v.fleet.holders {
		if !s.account.pool.Listens {
			all.Count += s.long.Count
			all.Newest = max(all.Newest, s.long.Newest)
		}
	}
	if all.Count > 0 {
		newestFor = v.ledger.now.Sub(all.Newest)
	}
	return v.fleet.filledBy(all.Count + v.listeners.used), newestFor
}

// leastPlaces is what the member cannot give up: the places of its listeners, and one for queries beside them.
func (v *server) leastPlaces() int {
	if v.listeners.used == 0 {
		return 0
	}
	return v.listeners.used + 1
}

// Used is the number of server connections of the process.
func (g *Ledger) Used() int { return g.used(ofFleet, "") }

// DatabaseUsed is the number of server connections of a database, on all hosts, that max_db_connections limits.
func (g *Ledger) DatabaseUsed(name string) int { return g.used(ofDatabase, name) }

func (g *Ledger) used(of scope, name string) (n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, v := range g.servers {
		if l := v.limits[of][name]; l != nil {
			n += l.used
		}
	}
	return n
}

// PoolUsed is the number of connections that count against a pool's size.
func (g *Ledger) PoolUsed(p Pool) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if v := g.servers[p.Host]; v != nil && v.accounts[p] != nil {
		return v.accounts[p].own().used
	}
	return 0
}

// ServerUsed is the number of connections to a host: those that are open for queries, and those that listen.
func (g *Ledger) ServerUsed(host string) (pooled, listeners int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.servers[host]
	if v == nil {
		return 0, 0
	}
	return v.fleet.used - v.listeners.used - v.logins, v.listeners.used
}
