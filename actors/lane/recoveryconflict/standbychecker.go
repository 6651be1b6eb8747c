package recoveryconflict

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/barrier"
	"fencepost/internal/guard"
)

// standbyChecker is the actor that queries one standby. It blocks on a goroutine of its own, and stops idleConnTimeout after the last call
// of RequestSampling.
type standbyChecker struct {
	watch   *ReplayBlockerWatch
	standby lazyConn
	primary primaryLockCheck
}

func newStandbyChecker(w *ReplayBlockerWatch) *standbyChecker {
	unopened := lazyConn{dialer: w.registry.Dialer}
	return &standbyChecker{watch: w, standby: unopened, primary: primaryLockCheck{conn: unopened}}
}

// Receive implements actor.Actor.
func (c *standbyChecker) Receive(self actor.Context) {
	if _, started := self.Message().(*actor.Started); !started {
		return
	}
	hasPanicked := true
	defer func() {
		c.standby.close()
		c.primary.close()
		if hasPanicked {
			c.watch.checkerFailed()
		}
	}()
	c.run(c.watch.registry.lifetime)
	hasPanicked = false
	self.Stop(self.Self())
}

func (c *standbyChecker) run(ctx context.Context) {
	for ctx.Err() == nil {
		spec, ago := c.watch.lastRequest()
		switch {
		case spec == nil:
			return
		case ago < sampleAfterLastRead:
			<-time.After(c.check(ctx, spec))
		default:
			<-time.After(sampleInterval / 4)
		}
	}
}

// check queries the standby and publishes the reads to abort. It returns the time until the next check.
func (c *standbyChecker) check(ctx context.Context, spec *barrier.RouteWaitAndLoginConfig) time.Duration {
	w := c.watch
	fail := func() {
		w.readsToAbort.Store(w.detector.onSampleFailure(time.Now(), !spec.Shard.View().LacksPrimary()))
	}
	s, err := c.standby.takeSample(ctx, spec, w.host, fail)
	if ctx.Err() != nil {
		return 0
	}
	view := spec.Shard.View()
	hasPrimary := !view.LacksPrimary()
	if err != nil {
		if count, due := w.failureLog.ShouldLog(time.Now()); due {
			w.registry.Log.Warn().Err(err).Str("shard", spec.Shard.Name).Str("host", w.host).Int("count", count).
				Msg("cannot check whether reads hold up a standby's replay")
		}
		fail()
		return retryInterval
	}
	ofPrimary := &serverSample{queriedAt: s.queriedAt} // Without a primary, nobody holds a lock.
	if hasPrimary && len(s.LockWaits) > 0 {
		ofPrimary = c.primary.latestSample(ctx, spec, view.Elected)
	}
	w.readsToAbort.Store(w.detector.onSample(s, ofPrimary, hasPrimary))
	return sampleInterval - min(time.Since(s.queriedAt), sampleInterval/2)
}

// primaryLockCheck reads the primary's locks on a goroutine of its own, because a frozen primary must not stop the checks of the standby.
type primaryLockCheck struct {
	conn lazyConn
	// answer is nil unless a query is under way. The goroutine of that query owns conn meanwhile.
	answer chan *serverSample
	last   *serverSample
}

// latestSample returns the primary's last sample, or nil, without blocking. It starts a query for a new one, unless one is under way or
// host is empty. A primary that cannot be queried counts as holding no locks.
func (p *primaryLockCheck) latestSample(ctx context.Context, spec *barrier.RouteWaitAndLoginConfig, host string) *serverSample {
	select {
	case p.last = <-p.answer:
		p.answer = nil
	default:
	}
	if p.answer != nil || host == "" {
		return p.last
	}
	answer := make(chan *serverSample, 1)
	p.answer = answer
	unanswered := func(*guard.Panic) { answer <- &serverSample{queriedAt: time.Now()} }
	guard.Go(unanswered, func() { // The goroutine ends within the time limits of takeSample.
		s, err := p.conn.takeSample(ctx, spec, host, func() {})
		if err != nil {
			s = &serverSample{queriedAt: time.Now()}
		}
		answer <- s
	})
	return p.last
}

func (p *primaryLockCheck) close() {
	if p.answer != nil {
		<-p.answer
	}
	p.conn.close()
}
