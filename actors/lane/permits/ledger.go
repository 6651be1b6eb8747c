// Package permits counts a process's server connections against their limits, and decides which pool gets the next connection and which
// must close one. A permit is the right to one connection. It takes a slot under all limits of its pool at once.
//
// A Ledger has an account for each pool on each server, and each lane of that pool has a LaneAccount there. A lane that gets no permit
// waits in the queue of a full limit (waitqueue.go). Its rank in that queue depends on its pool's fair share (fairshares.go), and decides
// which connections other lanes close for it (reclaim.go). A limit keeps a few slots for quick transactions (headroomforquickconns.go). Decision 0106
// has the reasons.
//
// Everything is safe for any goroutine. The package has no timer: lanes call ReportUsage at their ticks.
package permits

import (
	"maps"
	"sync"
	"time"

	"fencepost/internal/monotime"
)

// NoLimit is the size of a limit that is not set.
const NoLimit = -1

// Ledger counts the permits of a process against its connection limits. A permit is the right to one server connection. The zero value is
// not usable.
type Ledger struct {
	mu               sync.Mutex    // guards everything in this package; LaneCallbacks are never called while it is held
	now              monotime.Time // set by lock
	pendingCallbacks []func()      // calls of LaneCallbacks, which unlock makes
	servers          map[string]*serverLimits

	fleetLimits       map[string]int // by host
	defaultFleetLimit int
}

// serverLimits has the accounts and limits of one host.
type serverLimits struct {
	ledger   *Ledger
	accounts map[PoolKey]*poolAccount
	limits   [scopeCount]map[string]*limit // by the name of the database or user, if the scope has one
	// Every account counts under the limit in the field fleet. The accounts of LISTEN connections also count under the one in the field
	// listeners.
	fleet, listeners *limit
	sharesExpireAt   monotime.Time // when the shares must be recomputed
	quickestLogin    time.Duration
	pendingLogins    int // logins that are under way, without those of listeners
	demand           int // the demand at the fleet's limit, within this member's own limits; set by updateShares
}

// NewLedger makes a Ledger without limits.
func NewLedger() *Ledger {
	return &Ledger{servers: map[string]*serverLimits{}, defaultFleetLimit: NoLimit}
}

func (g *Ledger) lock() {
	g.mu.Lock()
	g.now = monotime.Now()
}

func (g *Ledger) unlock() {
	calls := g.pendingCallbacks
	g.pendingCallbacks = nil
	g.mu.Unlock()
	for _, call := range calls {
		call()
	}
}

func (g *Ledger) server(host string) *serverLimits {
	if known := g.servers[host]; known != nil {
		return known
	}
	v := &serverLimits{ledger: g, accounts: map[PoolKey]*poolAccount{}, quickestLogin: longestTimeSlice}
	v.fleet = v.limit(fleetScope, "")
	v.listeners = &limit{server: v, scope: listenerScope}
	v.setFleetLimit(host)
	g.servers[host] = v
	return v
}

// SetFleetLimits gives each server an outer limit, which counts both pooled connections and listeners (connections for LISTEN). The
// parameter others is the limit for the hosts that byHost does not name. 0 allows no connection, and NoLimit any number. Connections above
// a limit are closed as they become idle. Listeners are not closed, and a limit above 0 always allows one connection for queries beside
// them.
func (g *Ledger) SetFleetLimits(byHost map[string]int, others int) {
	g.lock()
	defer g.unlock()
	g.fleetLimits = maps.Clone(byHost)
	g.defaultFleetLimit = others
	for host, v := range g.servers {
		v.setFleetLimit(host)
	}
}

func (v *serverLimits) setFleetLimit(host string) {
	size, isNamed := v.ledger.fleetLimits[host]
	if !isNamed {
		size = v.ledger.defaultFleetLimit
	}
	v.fleet.setSize(size)
	v.retainHeadroom()
	if size > 0 {
		size--
	}
	v.listeners.setSize(size)
	enforceLimits(v.listeners, v.fleet)
}

// ServerLoad is the number of connections that this fleet member wants and holds at one server. If there are listeners, Demand and Held
// include them, and at least one slot for queries beside them.
type ServerLoad struct {
	Demand    int // the peak of the last few seconds, within the member's own limits, plus headroom while there is work
	Held      int // includes logins that are under way, and headroom that the member retains above its share
	Listeners int // listeners that are connected
	// LongHeld counts the slots that a waiting client cannot get soon: the listeners, the headroom, and the connections that have been
	// leased to one client for PoolStuckAfter. NewestLongHeldFor is the age of the newest of those leases.
	LongHeld          int
	NewestLongHeldFor time.Duration
}

// LoadByHost returns the load of each host that has a pool.
func (g *Ledger) LoadByHost() map[string]ServerLoad {
	g.lock()
	defer g.unlock()
	loads := make(map[string]ServerLoad, len(g.servers))
	for host, v := range g.servers {
		v.updateShares()
		v.retainHeadroom()
		least := v.minSlots()
		load := ServerLoad{Demand: max(v.demand, least), Held: max(v.fleet.used, least), Listeners: v.listeners.used}
		if v.fleet.retainsHeadroom() {
			load.Held = max(load.Held, v.fleet.retainedSize)
		}
		load.LongHeld, load.NewestLongHeldFor = v.longHeld()
		loads[host] = load
	}
	return loads
}

func (v *serverLimits) longHeld() (count int, newestFor time.Duration) {
	var all LongLeases
	for s := range v.fleet.lanesWithConns {
		if !s.account.pool.IsListener {
			all.Count += s.longLeases.Count
			all.NewestStart = max(all.NewestStart, s.longLeases.NewestStart)
		}
	}
	if all.Count > 0 {
		newestFor = v.ledger.now.Sub(all.NewestStart)
	}
	return v.fleet.sizeFilledBy(all.Count + v.listeners.used), newestFor
}

// minSlots returns the number of slots that this member cannot give up: one for each listener, and one for queries beside them. It is 0
// without listeners.
func (v *serverLimits) minSlots() int {
	if v.listeners.used == 0 {
		return 0
	}
	return v.listeners.used + 1
}

// TotalUsed is the number of permits in use at all servers. Besides open connections, it counts logins that are under way and permits that
// are offered.
func (g *Ledger) TotalUsed() int { return g.used(fleetScope, "") }

// DatabaseUsed returns the number of a database's server connections that count against max_db_connections, summed over all hosts.
func (g *Ledger) DatabaseUsed(name string) int { return g.used(databaseScope, name) }

func (g *Ledger) used(of limitScope, name string) (n int) {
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
func (g *Ledger) PoolUsed(p PoolKey) int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if v := g.servers[p.Host]; v != nil && v.accounts[p] != nil {
		return v.accounts[p].poolLimit().used
	}
	return 0
}

// ServerUsed returns the number of connections to a host: the pooled ones that are open for queries, and the listeners.
func (g *Ledger) ServerUsed(host string) (pooled, listeners int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.servers[host]
	if v == nil {
		return 0, 0
	}
	return v.fleet.used - v.listeners.used - v.pendingLogins, v.listeners.used
}
