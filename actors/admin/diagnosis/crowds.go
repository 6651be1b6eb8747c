package diagnosis

import (
	"slices"
	"time"

	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/quick"
)

// This file says why the clients of a pool wait, in the same words for the log, SHOW EXPLANATIONS and the status page.

// cause is why a pool is full: its name for the log, what that says of the holders, and what helps.
type cause struct{ name, holders, advice string }

var (
	tooSmall = &cause{"pool too small", "", "Raise pool_size if the server has capacity to spare; SHOW QUERIES says which statements take the pool's time."}
	slow     = &cause{"slow query", "slow queries", "Look at the queries' plans with EXPLAIN (without ANALYZE, which would run them). Set query_timeout to limit them."}
	lengthy  = &cause{"long transaction", "long transactions", "Have the application commit sooner. Set transaction_timeout to limit them."}
	idling   = &cause{"idle in transaction", "clients that are idle in transaction", "Have the application commit before it does other work; idle_transaction_timeout ends such clients and rolls their transactions back."}
	unsynced = &cause{"idle without sync", "idle clients that have sent no Sync after a statement, as asyncpg does after prepare()",
		"Have them run what they prepare at once; idle_transaction_timeout ends such clients."}
	pinning = &cause{"pinned", "pinned clients, which keep their connections between transactions",
		"Have them drop the session state that pins them (see pinned in SHOW HOLDERS), or give them a pool of their own."}
	sessions  = &cause{"session mode", "clients in session mode, which keep them until they disconnect", "Raise pool_size, or use transaction mode if the application can work with it."}
	unread    = &cause{"sending to client", "clients that do not read their results fast enough (sending to client)", "Check these clients and their network. Set query_timeout to limit them."}
	unsent    = &cause{"receiving from client", "clients that are slow to send a message or the data of a COPY (receiving from client)", "Check these clients and their network."}
	streams   = &cause{"replication", "replication clients", "Give them a database entry of their own."}
	abandoned = &cause{"cleaning", "statements of clients that have disconnected (cleaning)", "Look for these statements in pg_stat_activity, and see cancel_on_disconnect."}

	locked = &cause{"lock", "statements that wait for a lock",
		"Have the application hold its locks for a shorter time, or spread its writes over more rows. A bigger pool does not help."}
	unconfirmed = &cause{"synchronous standby", "commits that wait for a synchronous standby",
		"Bring the synchronous standby back, or find out why it is slow (pg_stat_replication). Do not cancel or end the waiting commits: they would become visible without a second copy."}

	causeOfState = map[frontend.HolderState]*cause{frontend.IdleInTransaction: idling, frontend.IdleInAborted: idling, frontend.IdleWithoutSync: unsynced,
		frontend.Pinned: pinning, frontend.IdleInSession: sessions, frontend.Sending: unread, frontend.Receiving: unsent, frontend.Replicating: streams, survey.Cleaning: abandoned}
)

// causeOf says why one holder has had its connection for long.
func causeOf(h *survey.Holder) *cause {
	lasts := h.InState >= h.Held/2
	switch c := causeOfState[h.State]; {
	case h.Wait != nil && h.Wait.ForLock:
		return locked
	case h.Wait != nil && h.Wait.ForStandby && lasts:
		return unconfirmed
	case c != nil && (lasts || c != idling):
		return c
	case lasts:
		return slow
	case h.Session:
		return sessions
	case h.Pins != "":
		return pinning
	}
	return lengthy
}

// Crowd is a pool whose clients have waited for long, while others held its connections.
type Crowd struct {
	Pool     lane.PoolKey
	holders  []survey.Holder // the oldest first
	cause    *cause
	culprits []survey.Holder // those of them that the cause is about
	// Root is what most culprits wait for, if the cause is a lock with a lasting root. roots is the number of all such roots.
	root  *blocker
	roots int
	// ahead are the waiting statements between root and most of these culprits. It is nil if root itself blocks them.
	ahead []*blocker
	// server is the one on which the culprits run.
	server server
	// firstBlocked is the index of the first culprit that waits for root.
	firstBlocked int
	waiters      []frontend.WaiterRow // the longest wait first
	// hasUncounted says that some holders may be culprits too, but were not checked for locks.
	hasUncounted bool
	// limit names the shared limit that keeps the pool from growing. It is empty if the pool has its full size.
	limit string
}

// crowd finds the cause of a wait; nil if nobody holds anything. A holder counts if it has had its connection for a good part of that
// wait. Where most have not, connections change hands, and there are too few of them.
func crowd(key lane.PoolKey, waited time.Duration, all []survey.Holder) *Crowd {
	c := &Crowd{Pool: key, holders: ofPool(all, key), cause: tooSmall}
	if len(c.holders) == 0 {
		return nil
	}
	someAreChecked := slices.ContainsFunc(c.holders, func(h survey.Holder) bool { return h.Wait != nil })
	byCause := map[*cause][]survey.Holder{}
	long := 0
	for i := range c.holders {
		h := &c.holders[i]
		why := causeOf(h)
		if why != locked && h.Held < min(waited, 2*frontend.LongWait)/2 {
			continue
		}
		long++
		isLeftOut := why == slow && h.Wait == nil && someAreChecked
		if isLeftOut && len(c.culprits) > 0 {
			c.hasUncounted = true
			continue // The check has not covered it, and those that were covered speak for it.
		}
		byCause[why] = append(byCause[why], *h)
		if len(byCause[why]) > len(c.culprits) {
			c.cause = why
			c.culprits = byCause[why]
		}
	}
	if 2*long < len(c.holders) {
		c.cause = tooSmall
		c.culprits = nil
		return c
	}
	// In a tie the lock wins, because the other holders are often those that hold it.
	if len(byCause[locked]) == len(c.culprits) {
		c.cause = locked
		c.culprits = byCause[locked]
		c.findRoot()
	}
	return c
}

func (c *Crowd) noteServer(s *survey.Survey) {
	if len(c.culprits) > 0 {
		c.server = findServer(s, c.culprits[c.firstBlocked].Host)
	}
}

func (c *Crowd) findRoot() {
	blocked := map[rootID]int{}
	most := 0
	for i := range c.culprits {
		root := c.culprits[i].Root()
		if root == nil {
			continue
		}
		id := identify(root)
		blocked[id]++
		if blocked[id] > most {
			most = blocked[id]
			c.root = &blocker{root}
			c.firstBlocked = slices.IndexFunc(c.culprits, func(h survey.Holder) bool { return h.Root() != nil && identify(h.Root()) == id })
		}
	}
	c.roots = len(blocked)
	c.findQueue()
}

// rootID tells roots apart. A prepared transaction has no process, but its statement contains its name.
type rootID struct {
	host, query string
	pid         uint32
}

func identify(r *survey.LockRoot) rootID { return rootID{r.Host, r.Query, r.ServerPID} }

// fullPools are the pools whose clients have waited for long now.
func fullPools(s *survey.Survey) map[lane.PoolKey]*Crowd {
	waits := map[lane.PoolKey]time.Duration{}
	for _, p := range s.Pools {
		if p.StallsClients() {
			waits[p.Key] = max(p.Stall.Longest, 2*quick.Slow) // A holder does not count as slow in less than half of this.
		}
	}
	byPool := map[lane.PoolKey]*Crowd{}
	for _, c := range ExplainWaits(s, waits) {
		byPool[c.Pool] = c
	}
	return byPool
}

// ExplainWaits returns a Crowd for each pool whose holders are why its clients have waited for the given time.
func ExplainWaits(s *survey.Survey, waits map[lane.PoolKey]time.Duration) (found []*Crowd) {
	if s.LacksHolders {
		return nil // A part of the holders would mislead.
	}
	for _, p := range s.Pools {
		if waits[p.Key] == 0 || p.IsStopped() {
			continue
		}
		if c := crowd(p.Key, waits[p.Key], s.Holders); c != nil && waitsForHolders(p, c) {
			c.waiters = slices.DeleteFunc(slices.Clone(s.Waiters), func(w frontend.WaiterRow) bool { return w.Pool != p.Key })
			c.limit = p.Stall.Limit
			c.noteServer(s)
			found = append(found, c)
		}
	}
	return found
}

// ofPool are the holders that keep a pool's clients waiting: its own, or else those of its database, which has a limit too.
func ofPool(all []survey.Holder, key lane.PoolKey) (own []survey.Holder) {
	var neighbours []survey.Holder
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
