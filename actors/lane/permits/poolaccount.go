package permits

import (
	"cmp"
	"slices"

	"fencepost/internal/monotime"
	"fencepost/internal/state"
)

// PoolKey names a pool on a host.
type PoolKey struct {
	Host, Database, User string
	// IsListener is set for the pool of a connection for LISTEN. Of the shared limits, it counts only under the fleet's limit and under
	// those learned from the server.
	IsListener bool
	// LoginSettings are the clients' settings with which the connections log in. Accounts that differ only in them share the pool's size.
	LoginSettings state.Settings
}

// PoolLimits are a pool's limits. 0 means no limit, except in ReservePoolSize and QuickPoolSize, where it means no additional connections.
type PoolLimits struct {
	PoolSize, ReservePoolSize                int    // pool_size and reserve_pool_size
	MaxDBConns, MaxUserConns, MaxServerConns int    // max_db_connections, max_user_connections and max_server_connections
	QuickPoolSize                            int    // quick_pool_size
	DBName                                   string // the database's name on the server
}

// poolAccount counts the permits of one pool on one server, over all event loops.
type poolAccount struct {
	server *serverLimits
	pool   PoolKey
	limits []*limit // ordered by scope, so the pool's own limit is the first
	lanes  []*LaneAccount

	quickPoolSize int // quick_pool_size
	quickConns    int // connections of quick_pool_size
	overflowConns int // connections from AcquireForAbandoned, which count under the shared limits only
	demand        recentPeak
	fairShare     int
	// starvedSince is when the pool got the rank starved. It outlasts a login that the server refused for too many connections, so that the
	// pool keeps its position in the queue.
	starvedSince monotime.Time

	lastProgressAt monotime.Time // when an ordinary connection last became idle, was opened or was closed
	gotStuckPermit bool          // the pool got a permit for being stuck, and has made no progress since

	closedForOthersAt monotime.Time // when the pool last gave up a connection
	keepsIdleUntil    monotime.Time // see noteWaitAtWholePool
}

func (v *serverLimits) account(p PoolKey, dbName string) *poolAccount {
	if known := v.accounts[p]; known != nil {
		return known
	}
	a := &poolAccount{server: v, pool: p}
	own := &limit{server: v, size: NoLimit}
	if p.IsListener {
		a.limits = []*limit{own, {server: v, scope: wholePoolScope, size: NoLimit}, v.listeners, v.fleet}
	} else {
		whole := v.limit(wholePoolScope, p.Database+"\x00"+p.User)
		a.limits = []*limit{own, whole, v.limit(databaseScope, p.Database), v.limit(userScope, p.User), v.limit(serverScope, ""), v.fleet}
	}
	a.limits = append(a.limits, v.limit(learnedDatabaseScope, dbName), v.limit(learnedRoleScope, p.User), v.limit(learnedServerScope, ""))
	for _, l := range a.limits {
		l.accounts = append(l.accounts, a)
	}
	v.accounts[p] = a
	return a
}

func (a *poolAccount) close() {
	for _, l := range a.limits {
		l.remove(a)
	}
	if whole := a.wholePoolLimit(); len(whole.accounts) == 1 {
		whole.setSize(NoLimit)
		enforceLimits(whole)
	}
	v := a.server
	delete(v.accounts, a.pool)
	if len(v.accounts) == 0 {
		delete(v.ledger.servers, a.pool.Host)
	}
}

func (a *poolAccount) poolLimit() *limit      { return a.limits[0] }
func (a *poolAccount) wholePoolLimit() *limit { return a.limits[1] }
func (a *poolAccount) sharedLimits() []*limit { return a.limits[2:] }

// keptConns returns the number of the pool's connections that are not being closed for other lanes. It leaves out the additional
// connections that quick_pool_size allows.
func (a *poolAccount) keptConns() int {
	return a.poolLimit().used - a.poolLimit().closing + a.overflowConns
}

// addPermits counts n more server connections against each limit that applies to the pool.
func (a *poolAccount) addPermits(n int) {
	for _, l := range a.limits {
		l.used += n
	}
	a.rerank()
}

func (a *poolAccount) addAbandoned(n int) {
	a.overflowConns += n
	for _, l := range a.sharedLimits() {
		l.used += n
	}
}

func (a *poolAccount) configure(c PoolLimits) {
	a.poolLimit().reserve = c.ReservePoolSize
	a.wholePoolLimit().reserve = c.ReservePoolSize
	a.quickPoolSize = c.QuickPoolSize
	for _, l := range a.sharedLimits() {
		// If the maximum has fallen, the next updateShares finds that out.
		l.poolStats.maxQuickPoolSize = max(l.poolStats.maxQuickPoolSize, c.QuickPoolSize)
	}
	sizes := [...]int{poolScope: c.PoolSize, databaseScope: c.MaxDBConns, userScope: c.MaxUserConns, serverScope: c.MaxServerConns}
	if len(a.wholePoolLimit().accounts) > 1 {
		sizes[wholePoolScope] = c.PoolSize
	}
	// All sizes change before any permit is offered, because one size may rise while another falls.
	for _, l := range a.limits {
		if l.scope <= serverScope {
			l.setSize(cmp.Or(sizes[l.scope], NoLimit))
		}
	}
	for _, l := range a.limits {
		if l.scope == learnedDatabaseScope && l.name != c.DBName {
			a.moveToLimit(l, a.server.limit(l.scope, c.DBName))
		}
	}
	enforceLimits(a.limits...)
}

// moveToLimit moves the account and its permits from one limit to another. Its lanes stop waiting, and ask again at their next tick.
func (a *poolAccount) moveToLimit(from, to *limit) {
	for _, s := range a.lanes {
		s.stopWaiting()
		s.quickWaiter.dequeue()
	}
	used, leaving := a.poolLimit().used+a.quickConns+a.overflowConns, a.poolLimit().closing
	from.used -= used
	from.quickConns -= a.quickConns
	from.closing -= leaving
	from.remove(a)
	to.used += used
	to.quickConns += a.quickConns
	to.closing += leaving
	to.accounts = append(to.accounts, a)
	a.limits[slices.Index(a.limits, from)] = to
	offerFreeSlots(from)
}
