package admin

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/supervision"
)

// This file logs why the clients of a full pool wait.

const (
	// fullPoolRecheckDelay is how soon a pool may be examined again if its lease holders were not the reason why its clients waited.
	fullPoolRecheckDelay = 5 * time.Second
	// maxLoggedFullPools bounds the size of Console.fullPoolLogLimits, because clients can make up the names of pools.
	maxLoggedFullPools = 1024
)

// handleLongWaits starts logFullPools for the reported pools whose rate limit allows another log line.
func (c *Console) handleLongWaits(m *frontend.Crowded) {
	now, due := time.Now(), map[lane.PoolKey]time.Duration{}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, waited := range m.Longest {
		if c.fullPoolLogLimits == nil || len(c.fullPoolLogLimits) >= maxLoggedFullPools {
			c.fullPoolLogLimits = map[lane.PoolKey]loglimit.Limiter{}
		}
		limiter := c.fullPoolLogLimits[key]
		if _, ok := limiter.ShouldLog(now); ok {
			due[key] = waited
		}
		c.fullPoolLogLimits[key] = limiter
	}
	if len(due) > 0 {
		actorCtx := c.ctx
		guard.Go(supervision.PanicForwarderTo(c.ops.System().Root, c.self), func() { c.logFullPools(actorCtx, due) })
	}
}

// logFullPools logs the cause of the waits for each given pool that is full. waits has the longest wait of each pool. The function runs on
// a goroutine that the actor starts, and returns within ask.LocalTimeout.
func (c *Console) logFullPools(ctx context.Context, waits map[lane.PoolKey]time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, ask.LocalTimeout)
	defer cancel()
	s := introspect.TakePoolsSnapshot(ctx, c.ops, func(p *introspect.PoolStatus) bool { return waits[p.Key] > 0 })
	for _, saturated := range diagnosis.FindSaturatedPools(s, waits) {
		entry := saturated.LogEntry()
		line := c.log.Warn()
		if entry.Blocker != "" {
			line = line.Str("blocker", entry.Blocker).Str("blocker_query", entry.BlockerQuery)
		}
		line.Str("database", saturated.Pool.Database).Str("user", saturated.Pool.ServerUser).Dur("longest_wait", waits[saturated.Pool].Round(time.Millisecond)).
			Str("cause", entry.Cause).Stringer("states", entry.States).Str("holders", entry.Holders).Str("hint", entry.Hint).Msg("clients wait for a full pool")
		delete(waits, saturated.Pool)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range waits {
		c.fullPoolLogLimits[key] = loglimit.AlreadyLoggedAt(time.Now().Add(fullPoolRecheckDelay - loglimit.MinInterval))
	}
}
