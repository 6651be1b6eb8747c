package conflicts

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/barrier"
	"fencepost/internal/guard"
)

// checker is the actor that queries one standby. It blocks on a goroutine of its own, and ends keepFor after the last Want.
type checker struct {
	watch   *Watch
	standby link
	primary primaryCheck
}

func newChecker(w *Watch) *checker {
	unopened := link{dialer: w.watches.Dialer}
	return &checker{watch: w, standby: unopened, primary: primaryCheck{link: unopened}}
}

// Receive implements actor.Actor.
func (c *checker) Receive(self actor.Context) {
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
	c.run(c.watch.watches.life)
	hasPanicked = false
	self.Stop(self.Self())
}

func (c *checker) run(ctx context.Context) {
	for ctx.Err() == nil {
		spec, ago := c.watch.lastWant()
		switch {
		case spec == nil:
			return
		case ago < sampleFor:
			<-time.After(c.check(ctx, spec))
		default:
			<-time.After(sampleEvery / 4)
		}
	}
}

// check queries the standby and publishes the verdict. It returns the time until the next check.
func (c *checker) check(ctx context.Context, spec *barrier.Spec) time.Duration {
	w := c.watch
	fail := func() { w.verdict.Store(w.judge.failed(time.Now(), !spec.Shard.View().LacksPrimary())) }
	s, err := c.standby.sample(ctx, spec, w.host, fail)
	if ctx.Err() != nil {
		return 0
	}
	view := spec.Shard.View()
	hasPrimary := !view.LacksPrimary()
	if err != nil {
		if count, due := w.failure.Due(time.Now()); due {
			w.watches.Log.Warn().Err(err).Str("shard", spec.Shard.Name).Str("host", w.host).Int("count", count).
				Msg("cannot check whether reads hold up a standby's replay")
		}
		fail()
		return retryEvery
	}
	ofPrimary := &sample{asked: s.asked} // Without a primary, nobody holds a lock.
	if hasPrimary && len(s.LockWaits) > 0 {
		ofPrimary = c.primary.latest(ctx, spec, view.Elected)
	}
	w.verdict.Store(w.judge.sampled(s, ofPrimary, hasPrimary))
	return sampleEvery - min(time.Since(s.asked), sampleEvery/2)
}

// primaryCheck reads the primary's locks on a goroutine of its own, because a frozen primary must not stop the checks of the standby.
type primaryCheck struct {
	link link
	// answer is nil unless a query is under way, which owns the link meanwhile.
	answer chan *sample
	last   *sample
}

// latest returns the primary's last answer, or nil, and asks for a new one. A primary that cannot be queried counts as holding no locks.
func (p *primaryCheck) latest(ctx context.Context, spec *barrier.Spec, host string) *sample {
	select {
	case p.last = <-p.answer:
		p.answer = nil
	default:
	}
	if p.answer != nil || host == "" {
		return p.last
	}
	answer := make(chan *sample, 1)
	p.answer = answer
	unanswered := func(*guard.Panic) { answer <- &sample{asked: time.Now()} }
	guard.Go(unanswered, func() { // It ends within the link's time limits.
		s, err := p.link.sample(ctx, spec, host, func() {})
		if err != nil {
			s = &sample{asked: time.Now()}
		}
		answer <- s
	})
	return p.last
}

func (p *primaryCheck) close() {
	if p.answer != nil {
		<-p.answer
	}
	p.link.close()
}
