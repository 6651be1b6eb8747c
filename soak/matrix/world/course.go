package world

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fencepost/soak/rig/poll"
)

// eventLimit bounds an event, on top of the times that Timing gives.
const eventLimit = 2 * time.Minute

// Run brings the event about and returns when the world is whole again: one primary and as many streaming standbys as
// there were, caught up, every relay open. After an error the world can only be closed.
func (e *Event) Run(ctx context.Context, w *World) (Occurrence, error) {
	if !w.busy.CompareAndSwap(false, true) {
		return Occurrence{}, errors.New("another event is under way")
	}
	defer w.busy.Store(false)
	ctx, cancel := context.WithTimeout(ctx, eventLimit+e.timing.total())
	defer cancel()
	old := w.Primary()
	c := &course{Occurrence: Occurrence{Name: e.Name, Began: time.Now(), Old: old.Name}, ctx: ctx, w: w, timing: e.timing, old: old}
	e.run(c)
	c.do(nil, DidWhole, func() error { return w.whole(ctx, func(s *Server) { c.did(s, DidRebuild) }) })
	c.New, c.Ended = w.Primary().Name, time.Now()
	if c.err != nil {
		return c.Occurrence, fmt.Errorf("%s: %w", e.Name, c.err)
	}
	return c.Occurrence, nil
}

func (t Timing) total() time.Duration {
	return t.Detect + t.Late + t.Demoted + t.Frozen + t.Cut + 2*t.Believes + t.ReadOnly + t.Copy + t.Dead + t.Slow + t.SlowMax + t.Congested
}

// course is an event under way. Once one of its steps has failed the others do nothing.
type course struct {
	Occurrence

	ctx    context.Context //nolint:containedctx // it lives as long as the call that it came with
	w      *World
	timing Timing
	old    *Server // the primary before
	err    error   // of the step that failed
}

// do takes a step and notes it.
func (c *course) do(s *Server, what string, step func() error) {
	if c.err != nil {
		return
	}
	if c.err = step(); c.err == nil {
		c.did(s, what)
	}
}

// did notes a step. No server: it is about all.
func (c *course) did(s *Server, what string) {
	step := Step{At: time.Now(), What: what}
	if s != nil {
		step.Server = s.Name
	}
	c.Steps = append(c.Steps, step)
	if c.w.config.Progress != nil {
		c.w.config.Progress(fmt.Sprintf("%s %.1f s: %s %s", c.Name, step.At.Sub(c.Began).Seconds(), step.Server, what))
	}
}

// lose is do for the step that takes the old primary's writes away.
func (c *course) lose(what string, step func() error) {
	if c.timing.Congested > 0 {
		c.congest()
		defer c.old.endCongestion()
	}
	c.do(c.old, what, func() error {
		err := step()
		c.Lost = time.Now()
		return err
	})
}

// hold lets time pass.
func (c *course) hold(d time.Duration) {
	if c.err == nil {
		c.err = poll.For(c.ctx, d)
	}
}

// stop stops the old primary in order.
func (c *course) stop() { c.lose(DidStop, func() error { return c.old.stop(c.ctx) }) }

// settled is how long standbys get no WAL before it is believed that no more is under way to them.
const settled = 40 * time.Millisecond

// best is the standby that has the most of the WAL, once none of them gets more. The primary must hear no standby any more:
// what it acknowledged before is then on the one that is returned, if replication is synchronous.
func (c *course) best() *Server {
	var best *Server
	var most, sum int64
	since := time.Now()
	if c.err != nil {
		return nil
	}
	c.err = poll.Until(c.ctx, pollEvery, func() (bool, error) {
		before := sum
		best, most, sum = nil, -1, 0
		for _, s := range c.w.standbys() {
			lsn, err := s.received(c.ctx)
			if err != nil {
				return false, err
			}
			sum += lsn
			if lsn > most {
				best, most = s, lsn
			}
		}
		if sum != before {
			since = time.Now()
		}
		return time.Since(since) >= settled, nil
	})
	return best
}

// promote makes a standby the primary, and the other standbys that run follow it.
func (c *course) promote(next *Server) {
	c.PromotionBegan = time.Now()
	c.do(next, DidPromote, func() error {
		err := next.Node.Promote(c.ctx)
		if err == nil {
			c.w.primary.Store(next)
		}
		return err
	})
	for _, s := range c.w.standbys() {
		if s != c.old {
			c.do(s, DidFollow, func() error { return s.Node.Follow(c.ctx, next.Node) })
		}
	}
}

// comeBack starts the old primary as a standby of another server, after it was stopped in order.
func (c *course) comeBack(next *Server) {
	c.do(c.old, DidStandby, func() error {
		if err := c.old.Node.Follow(c.ctx, next.Node); err != nil {
			return err
		}
		return c.old.Node.Start(c.ctx)
	})
}

// rebuild makes a server a standby of the primary from a copy of it.
func (c *course) rebuild(s *Server) {
	c.do(s, DidRebuild, func() error { return s.rebuild(c.ctx, c.w.Primary()) })
}
