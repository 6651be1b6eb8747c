package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/prose"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/quick"
	"fencepost/actors/strategy"
	"fencepost/internal/guard"
	"fencepost/internal/seldom"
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
		frontend.Pinned: pinning, frontend.IdleInSession: sessions, frontend.Sending: unread, frontend.Receiving: unsent, frontend.Replicating: streams, Cleaning: abandoned}
)

// causeOf says why one holder has had its connection for long.
func causeOf(h *Holder) *cause {
	lasts := h.InState >= h.Held/2
	switch c := causeOfState[h.State]; {
	case h.wait != nil && h.wait.forLock:
		return locked
	case h.wait != nil && h.wait.forStandby && lasts:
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
	holders  []Holder // the oldest first
	cause    *cause
	culprits []Holder // those of them that the cause is about
	// root is what most culprits wait for, if the cause is a lock with a lasting root. roots is the number of all such roots.
	root    *lockRoot
	roots   int
	waiters []frontend.WaiterRow // the longest wait first
	// hasUncounted says that some holders may be culprits too, but were not checked for locks.
	hasUncounted bool
	// limit names the shared limit that keeps the pool from growing. It is empty if the pool has its full size.
	limit string
}

// crowd finds the cause of a wait; nil if nobody holds anything. A holder counts if it has had its connection for a good part of that
// wait. Where most have not, connections change hands, and there are too few of them.
func crowd(key lane.PoolKey, waited time.Duration, all []Holder) *Crowd {
	c := &Crowd{Pool: key, holders: ofPool(all, key), cause: tooSmall}
	if len(c.holders) == 0 {
		return nil
	}
	someAreChecked := slices.ContainsFunc(c.holders, func(h Holder) bool { return h.wait != nil })
	byCause := map[*cause][]Holder{}
	long := 0
	for i := range c.holders {
		h := &c.holders[i]
		why := causeOf(h)
		if why != locked && h.Held < min(waited, 2*frontend.LongWait)/2 {
			continue
		}
		long++
		isLeftOut := why == slow && h.wait == nil && someAreChecked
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

func (c *Crowd) findRoot() {
	blocked := map[*lockRoot]int{}
	for i := range c.culprits {
		root := c.culprits[i].root()
		if root == nil {
			continue
		}
		blocked[root]++
		if blocked[root] > blocked[c.root] {
			c.root = root
		}
	}
	c.roots = len(blocked)
}

// crowds are the pools among all whose clients have waited for long now. The holders are asked for only if there are any.
func crowds(ctx context.Context, ops Operations, all []*PoolRow) (found []*Crowd) {
	waits := map[lane.PoolKey]time.Duration{}
	for _, p := range all {
		if p.stallsClients() {
			waits[p.Key] = max(p.Stall.Longest, 2*quick.Slow) // A holder does not count as slow in less than half of this.
		}
	}
	return explainWaits(ctx, ops, all, waits)
}

// explainWaits leaves out the pools that make their clients wait whoever holds them.
func explainWaits(ctx context.Context, ops Operations, all []*PoolRow, waits map[lane.PoolKey]time.Duration) (found []*Crowd) {
	all = slices.DeleteFunc(slices.Clone(all), func(p *PoolRow) bool { return waits[p.Key] == 0 || p.Paused || p.Failing || withoutHost(p) })
	if len(all) == 0 {
		return nil
	}
	held, err := holders(ctx, ops)
	if err != nil {
		return nil // a part of the holders would mislead
	}
	waiters, _, _ := Waiters(ctx, ops) // The cause does not depend on them.
	ops.LockChecks().annotate(ctx, ops, held, func(h *Holder) bool {
		return slices.ContainsFunc(all, func(p *PoolRow) bool { return p.Key.Database == h.Pool.Database })
	})
	for _, p := range all {
		if c := crowd(p.Key, waits[p.Key], held); c != nil && p.waitsForHolders(c) {
			c.waiters = slices.DeleteFunc(slices.Clone(waiters), func(w frontend.WaiterRow) bool { return w.Pool != p.Key })
			c.limit = p.Stall.Limit
			found = append(found, c)
		}
	}
	return found
}

// withoutHost reports whether a pool's shard has no primary, and the pool is not simply full of readers.
func withoutHost(p *PoolRow) bool {
	return p.Spec != nil && p.Spec.Shard != nil && p.Spec.Shard.View().Elected == "" && p.size() < p.Spec.Size
}

// biggest names the groups of like holders that have had the most of the pool.
func (c *Crowd) biggest() string {
	type likeness struct {
		state                    frontend.HolderState
		application, pins, query string
	}
	type group struct {
		oldest *Holder
		n      int
		held   time.Duration
	}
	groups := map[likeness]*group{}
	for i := range c.holders {
		h := &c.holders[i]
		key := likeness{h.State, h.Application, h.Pins, h.Query}
		if groups[key] == nil {
			groups[key] = &group{oldest: h}
		}
		groups[key].n++
		groups[key].held += h.Held
	}
	var texts []string
	for _, g := range slices.SortedFunc(maps.Values(groups), func(a, b *group) int { return cmp.Compare(b.held, a.held) })[:min(len(groups), 3)] {
		h := g.oldest
		text := fmt.Sprintf("%d %s for up to %s", g.n, h.State, prose.Duration(h.Held))
		if h.Pins != "" {
			text += " with " + h.Pins
		}
		if text += fmt.Sprintf(" (application %s", cmp.Or(h.Application, "unnamed")); h.State != Cleaning {
			addr, _ := address(h.Remote, 0)
			text += ", from " + addr
		}
		texts = append(texts, prose.Printable(strings.TrimSuffix(fmt.Sprintf("%s, server pid %d): %.200s", text, h.ServerPID, h.Query), ": ")))
	}
	return strings.Join(texts, " | ")
}

const (
	// lookAgain is when a pool is looked at again whose holders were not the reason for its wait.
	lookAgain = 5 * time.Second
	// maxCrowded bounds the pools of which it is remembered when they were logged: clients can make up their names.
	maxCrowded = 1024
)

// crowded has the pools logged that are due.
func (c *Console) crowded(m *frontend.Crowded) {
	now, due := time.Now(), map[lane.PoolKey]time.Duration{}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, waited := range m.Longest {
		if c.crowdLines == nil || len(c.crowdLines) >= maxCrowded {
			c.crowdLines = map[lane.PoolKey]seldom.Line{}
		}
		line := c.crowdLines[key]
		if _, ok := line.Due(now); ok {
			due[key] = waited
		}
		c.crowdLines[key] = line
	}
	if len(due) > 0 {
		life := c.ctx
		guard.Go(strategy.OwnerAt(c.ops.System().Root, c.self), func() { c.logCrowds(life, due) })
	}
}

// logCrowds runs on a goroutine of the actor's that ends within ask.Limit.
func (c *Console) logCrowds(ctx context.Context, waits map[lane.PoolKey]time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, ask.Limit)
	defer cancel()
	rows, _ := ask.BriefLanes(ctx, c.ops) // a silent loop fails the question for the holders too
	for _, crowd := range explainWaits(ctx, c.ops, Pools(rows), waits) {
		states := frontend.States{}
		for i := range crowd.holders {
			states[crowd.holders[i].State]++
		}
		line := c.log.Warn()
		if root := crowd.root; root != nil {
			line = line.Str("blocker", root.describe()).Str("blocker_query", root.Query)
		}
		line.Str("database", crowd.Pool.Database).Str("user", crowd.Pool.ServerUser).Dur("longest_wait", waits[crowd.Pool].Round(time.Millisecond)).
			Str("cause", crowd.cause.name).Stringer("states", states).Str("holders", crowd.biggest()).Str("hint", crowd.Advice()).Msg("clients wait for a full pool")
		delete(waits, crowd.Pool)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range waits {
		c.crowdLines[key] = seldom.LoggedAt(time.Now().Add(lookAgain - seldom.Pause))
	}
}
