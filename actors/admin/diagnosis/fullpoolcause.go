package diagnosis

import (
	"slices"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/priority"
)

// This file determines why the clients of a full pool wait. The log, SHOW EXPLANATIONS and the status page all use its wording.

// saturationCause is a reason why a pool is full. name appears in the log, holdersPhrase describes the clients that hold the connections,
// and advice says what helps.
type saturationCause struct{ name, holdersPhrase, advice string }

var (
	causePoolTooSmall      = &saturationCause{"pool too small", "", "Raise pool_size if the server has capacity to spare; SHOW QUERIES says which statements take the pool's time."}
	causeSlowQuery         = &saturationCause{"slow query", "slow queries", "Look at the queries' plans with EXPLAIN (without ANALYZE, which would run them). Set query_timeout to limit them."}
	causeLongTransaction   = &saturationCause{"long transaction", "long transactions", "Have the application commit sooner. Set transaction_timeout to limit them."}
	causeIdleInTransaction = &saturationCause{"idle in transaction", "clients that are idle in transaction", "Have the application commit before it does other work; idle_transaction_timeout ends such clients and rolls their transactions back."}
	causeIdleWithoutSync   = &saturationCause{"idle without sync", "idle clients that have sent no Sync after a statement, as asyncpg does after prepare()",
		"Have them run what they prepare at once; idle_transaction_timeout ends such clients."}
	causePinned = &saturationCause{"pinned", "pinned clients, which keep their connections between transactions",
		"Have them drop the session state that pins them (see pinned in SHOW HOLDERS), or give them a pool of their own."}
	causeSessionMode = &saturationCause{"session mode", "clients in session mode, which keep them until they disconnect", "Raise pool_size, or use transaction mode if the application can work with it."}
	causeSlowReader  = &saturationCause{"sending to client", "clients that do not read their results fast enough (sending to client)", "Check these clients and their network. Set query_timeout to limit them."}
	causeSlowSender  = &saturationCause{"receiving from client", "clients that are slow to send a message or the data of a COPY (receiving from client)", "Check these clients and their network."}
	causeReplication = &saturationCause{"replication", "replication clients", "Give them a database entry of their own."}
	causeCleanup     = &saturationCause{"cleaning", "statements of clients that have disconnected (cleaning)", "Look for these statements in pg_stat_activity, and see cancel_on_disconnect."}

	causeLockWait = &saturationCause{"lock", "statements that wait for a lock",
		"Have the application hold its locks for a shorter time, or spread its writes over more rows. A bigger pool does not help."}
	causeSyncStandbyWait = &saturationCause{"synchronous standby", "commits that wait for a synchronous standby",
		"Bring the synchronous standby back, or find out why it is slow (pg_stat_replication). Do not cancel or end the waiting commits: they would become visible without a second copy."}

	causeByHolderState = map[frontend.HolderState]*saturationCause{
		frontend.IdleInTransaction:        causeIdleInTransaction,
		frontend.IdleInAbortedTransaction: causeIdleInTransaction,
		frontend.IdleWithoutSync:          causeIdleWithoutSync,
		frontend.Pinned:                   causePinned,
		frontend.IdleInSession:            causeSessionMode,
		frontend.SendingToClient:          causeSlowReader,
		frontend.ReceivingFromClient:      causeSlowSender,
		frontend.Replicating:              causeReplication,
		introspect.StateCleanup:           causeCleanup,
	}
)

// causeOfLongHold returns the reason why one holder has kept its server connection for a long time.
func causeOfLongHold(h *introspect.ConnectionHolder) *saturationCause {
	lasts := h.InState >= h.Held/2
	switch c := causeByHolderState[h.State]; {
	case h.Wait != nil && h.Wait.ForLock:
		return causeLockWait
	case h.Wait != nil && h.Wait.ForStandby && lasts:
		return causeSyncStandbyWait
	case c != nil && (lasts || c != causeIdleInTransaction):
		return c
	case lasts:
		return causeSlowQuery
	case h.Session:
		return causeSessionMode
	case h.Pins != "":
		return causePinned
	}
	return causeLongTransaction
}

// SaturatedPool is the analysis of a pool whose clients have waited long, because other clients held its connections.
type SaturatedPool struct {
	Pool     lane.PoolKey
	holders  []introspect.ConnectionHolder // the oldest first
	cause    *saturationCause
	culprits []introspect.ConnectionHolder // the holders to which cause applies
	// rootBlocker is the blocker for which the most culprits wait. It is nil unless the cause is a lock with a long-lived root blocker.
	// rootBlockerCount is the number of different root blockers.
	rootBlocker      *blocker
	rootBlockerCount int
	// strongLockWaiters are the statements that wait for a strong lock, and stand in the lock queue between rootBlocker and at least half
	// of the culprits that it blocks. It is nil if there is no such queue, or if rootBlocker waits for a synchronous standby.
	strongLockWaiters []*blocker
	// server describes the server on which the culprits run.
	server serverTraits
	// firstBlockedIndex is the index in culprits of the first one that waits for rootBlocker. If there are strongLockWaiters, it is the
	// index of the first one that is queued behind them.
	firstBlockedIndex int
	waiters           []frontend.WaiterRow // the longest wait first
	// hasUncheckedHolders says that some holders may be culprits too, but were not checked for locks.
	hasUncheckedHolders bool
	// sharedLimitName names the limit, shared with other pools, that keeps the pool from growing. It is empty if there is none.
	sharedLimitName string
}

// analyzeSaturatedPool finds out why a pool's clients have waited for the given time. It returns nil if no connection is held. A holder can
// be a culprit if it waits for a lock, or has had its connection for half of that time or for frontend.LongWaitThreshold. If most holders
// meet none of these conditions, connections change hands normally, and the cause is causePoolTooSmall.
func analyzeSaturatedPool(key lane.PoolKey, waited time.Duration, all []introspect.ConnectionHolder) *SaturatedPool {
	c := &SaturatedPool{Pool: key, holders: holdersAffectingPool(all, key), cause: causePoolTooSmall}
	if len(c.holders) == 0 {
		return nil
	}
	someAreChecked := slices.ContainsFunc(c.holders, func(h introspect.ConnectionHolder) bool { return h.Wait != nil })
	byCause := map[*saturationCause][]introspect.ConnectionHolder{}
	long := 0
	for i := range c.holders {
		h := &c.holders[i]
		why := causeOfLongHold(h)
		if why != causeLockWait && h.Held < min(waited, 2*frontend.LongWaitThreshold)/2 {
			continue
		}
		long++
		isLeftOut := why == causeSlowQuery && h.Wait == nil && someAreChecked
		if isLeftOut && len(c.culprits) > 0 {
			c.hasUncheckedHolders = true
			continue // The lock check has not covered this holder, so the checked holders decide the cause.
		}
		byCause[why] = append(byCause[why], *h)
		if len(byCause[why]) > len(c.culprits) {
			c.cause = why
			c.culprits = byCause[why]
		}
	}
	if 2*long < len(c.holders) {
		c.cause = causePoolTooSmall
		c.culprits = nil
		return c
	}
	// In a tie causeLockWait wins, because the other holders are often the ones that hold the lock.
	if len(byCause[causeLockWait]) == len(c.culprits) {
		c.cause = causeLockWait
		c.culprits = byCause[causeLockWait]
		c.findRootBlocker()
	}
	return c
}

func (c *SaturatedPool) setServerTraits(s *introspect.Snapshot) {
	if len(c.culprits) > 0 {
		c.server = serverTraitsOf(s, c.culprits[c.firstBlockedIndex].Host)
	}
}

// findRootBlocker sets rootBlocker, and the fields that depend on it. Among the processes at the ends of the chains of lock waits, it picks
// the one that blocks the most culprits, which are the holders that keep the pool full.
func (c *SaturatedPool) findRootBlocker() {
	blocked := map[blockerID]int{}
	most := 0
	for i := range c.culprits {
		root := c.culprits[i].Root()
		if root == nil {
			continue
		}
		id := blockerIDOf(root)
		blocked[id]++
		if blocked[id] > most {
			most = blocked[id]
			c.rootBlocker = &blocker{root}
			c.firstBlockedIndex = slices.IndexFunc(c.culprits, func(h introspect.ConnectionHolder) bool { return h.Root() != nil && blockerIDOf(h.Root()) == id })
		}
	}
	c.rootBlockerCount = len(blocked)
	c.findStrongLockWaiters()
}

// blockerID identifies a root blocker. A prepared transaction has no pid, but its query contains the transaction's name.
type blockerID struct {
	host, query string
	pid         uint32
}

func blockerIDOf(r *introspect.RootBlocker) blockerID { return blockerID{r.Host, r.Query, r.ServerPID} }

// saturatedPoolsByKey analyses the pools that currently have long waits, and returns those whose holders are the cause.
func saturatedPoolsByKey(s *introspect.Snapshot) map[lane.PoolKey]*SaturatedPool {
	waits := map[lane.PoolKey]time.Duration{}
	for _, p := range s.Pools {
		if p.HasLongWaits() {
			waits[p.Key] = max(p.Stall.Longest, 2*priority.SlowThreshold) // A holder counts as slow only after half of this time.
		}
	}
	byPool := map[lane.PoolKey]*SaturatedPool{}
	for _, c := range FindSaturatedPools(s, waits) {
		byPool[c.Pool] = c
	}
	return byPool
}

// FindSaturatedPools returns a SaturatedPool for each pool in waits whose clients wait because of the holders of its connections. waits
// says how long each pool's clients have waited.
func FindSaturatedPools(s *introspect.Snapshot, waits map[lane.PoolKey]time.Duration) (found []*SaturatedPool) {
	if s.LacksHolders {
		return nil // An incomplete list of holders would mislead.
	}
	for _, p := range s.Pools {
		if waits[p.Key] == 0 || p.IsPausedOrUnavailable() {
			continue
		}
		if c := analyzeSaturatedPool(p.Key, waits[p.Key], s.Holders); c != nil && waitsForHolders(p, c) {
			c.waiters = slices.DeleteFunc(slices.Clone(s.Waiters), func(w frontend.WaiterRow) bool { return w.Pool != p.Key })
			c.sharedLimitName = p.Stall.Limit
			c.setServerTraits(s)
			found = append(found, c)
		}
	}
	return found
}

// holdersAffectingPool returns the holders that keep a pool's clients waiting. These are the pool's own holders. If it has none, they are
// the holders of the other pools of its database, because the database has a connection limit too.
func holdersAffectingPool(all []introspect.ConnectionHolder, key lane.PoolKey) (own []introspect.ConnectionHolder) {
	var neighbours []introspect.ConnectionHolder
	for i := range all {
		switch h := &all[i]; {
		case h.Pool == key:
			own = append(own, *h)
		case h.Pool.Database == key.Database:
			neighbours = append(neighbours, *h)
		}
	}
	if own == nil {
		return neighbours
	}
	return own
}
