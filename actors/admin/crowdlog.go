package admin

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/strategy"
	"fencepost/internal/guard"
	"fencepost/internal/seldom"
)

// This file logs why the clients of a full pool wait.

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
	s := survey.TakePools(ctx, c.ops, func(p *survey.Pool) bool { return waits[p.Key] > 0 })
	for _, crowd := range diagnosis.ExplainWaits(s, waits) {
		entry := crowd.LogEntry()
		line := c.log.Warn()
		if entry.Blocker != "" {
			line = line.Str("blocker", entry.Blocker).Str("blocker_query", entry.BlockerQuery)
		}
		line.Str("database", crowd.Pool.Database).Str("user", crowd.Pool.ServerUser).Dur("longest_wait", waits[crowd.Pool].Round(time.Millisecond)).
			Str("cause", entry.Cause).Stringer("states", entry.States).Str("holders", entry.Holders).Str("hint", entry.Hint).Msg("clients wait for a full pool")
		delete(waits, crowd.Pool)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range waits {
		c.crowdLines[key] = seldom.LoggedAt(time.Now().Add(lookAgain - seldom.Pause))
	}
}
