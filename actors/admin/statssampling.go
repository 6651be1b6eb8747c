package admin

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
	"fencepost/internal/guard"
)

// This file takes the samples from which SHOW STATS computes its averages.

// takeSample collects the lanes' counters and sends them to the actor as sampleTaken. It runs on a goroutine that the actor starts, and
// returns within ask.LocalTimeout.
func (c *Console) takeSample(ctx context.Context, self *actor.PID, gen uint64) {
	ctx, cancel := context.WithTimeout(ctx, ask.LocalTimeout)
	defer cancel()
	m := sampleTaken{gen: gen}
	if rows, err := ask.BriefLaneRows(ctx, c.ops); err == nil {
		m.sample = c.stats.BuildSample(rows)
		if c.OnStatsSample != nil {
			c.OnStatsSample(m.sample.At, introspect.MergeLanesByPool(rows))
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return // the actor has stopped
	}
	c.ops.System().Root.Send(self, m)
}

// scheduleSample starts the timer for the next sample. It reads stats_period each time, so that a reload takes effect.
func (c *Console) scheduleSample() {
	c.timerGeneration++
	self, gen, root := c.self, c.timerGeneration, c.ops.System().Root
	c.sampleTimer = guard.AfterFunc(c.skipSampleOnPanic(), max(c.ops.Config().Fencepost.StatsPeriod, time.Second), func() { root.Send(self, sampleDue{gen}) })
}

// skipSampleOnPanic returns the panic handler for the current sample's timer and goroutine. The handler sends an empty sampleTaken, because
// the next sample is scheduled only when the current one has ended.
func (c *Console) skipSampleOnPanic() guard.PanicHandler {
	self, gen := c.self, c.timerGeneration
	return func(*guard.Panic) { c.ops.System().Root.Send(self, sampleTaken{gen: gen}) }
}

func (c *Console) storeSample(s *show.StatsSample) {
	if s == nil {
		c.log.Warn().Msg("no sample for SHOW STATS: an event loop did not answer in time")
		return
	}
	previous := c.stats.RotateSamples(s)
	if c.ops.Config().Fencepost.LogStats {
		show.LogStats(c.log, previous, s)
	}
}
