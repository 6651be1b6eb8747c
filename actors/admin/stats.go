package admin

import (
	"context"
	"errors"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/survey"
	"fencepost/internal/guard"
)

// This file takes the samples behind the averages of SHOW STATS.

// takeSample runs on a goroutine of the actor's that ends within ask.Limit.
func (c *Console) takeSample(ctx context.Context, self *actor.PID, gen uint64) {
	ctx, cancel := context.WithTimeout(ctx, ask.Limit)
	defer cancel()
	m := sampled{gen: gen}
	if rows, err := ask.BriefLanes(ctx, c.ops); err == nil {
		m.sample = c.stats.Sample(rows)
		if c.Sampled != nil {
			c.Sampled(m.sample.At, survey.Pools(rows))
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return // the actor has stopped
	}
	c.ops.System().Root.Send(self, m)
}

// arm orders the next sample. The period is read each time, so that a reload applies.
func (c *Console) arm() {
	c.gen++
	self, gen, root := c.self, c.gen, c.ops.System().Root
	c.timer = guard.AfterFunc(c.skipSample(), max(c.ops.Config().Fencepost.StatsPeriod, time.Second), func() { root.Send(self, tick{gen}) })
}

// skipSample returns the owner of the work on the present sample. The next sample is ordered only when this one has ended.
func (c *Console) skipSample() guard.Owner {
	self, gen := c.self, c.gen
	return func(*guard.Panic) { c.ops.System().Root.Send(self, sampled{gen: gen}) }
}

func (c *Console) keep(s *show.Sample) {
	if s == nil {
		c.log.Warn().Msg("no sample for SHOW STATS: an event loop did not answer in time")
		return
	}
	previous := c.stats.Keep(s)
	if c.ops.Config().Fencepost.LogStats {
		show.LogStats(c.log, previous, s)
	}
}
