package source

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/guard"
)

// panel merges the answers of several nodes that each have a copy of the manager's state. A node that is cut off goes on
// repeating its copy, so a change counts for more than a repetition. It is pure.
type panel struct {
	last      map[string]election.Notice // by endpoint
	present   election.Notice
	since     time.Time // when present was adopted
	confirmed time.Time // when a node gave it last
	patience  time.Duration
}

func alike(a, b election.Notice) bool { return a.Stance == b.Stance && a.Leader.Name == b.Leader.Name }

// admits reports whether a node's answer is passed on.
func (p *panel) admits(now time.Time, endpoint string, n election.Notice) bool {
	before, known := p.last[endpoint]
	if n.Asked.Before(p.since) || n.Generation < p.present.Generation {
		return false
	}
	p.last[endpoint] = n
	switch {
	case alike(n, p.present):
	case n.Generation > p.present.Generation, known && !alike(n, before), now.Sub(p.confirmed) > p.patience:
		p.since = now
	default:
		return false
	}
	p.present, p.confirmed = n, now
	return true
}

// asker asks one node again and again, and passes each answer to each, until either fails.
type asker func(ctx context.Context, endpoint string, each func(Answer) error) error

type polled struct {
	endpoint string
	answer   Answer
	err      error
}

// pollAll asks all nodes side by side, so that one that hangs delays nothing. It fails when none has given a usable answer for a while.
func pollAll(ctx context.Context, endpoints []string, every time.Duration, ask asker, report Report) error {
	ctx, cancel := context.WithCancel(ctx)
	var nodes guard.Group
	defer nodes.Wait()
	defer cancel()
	results := make(chan polled)
	for i, endpoint := range endpoints {
		nodes.Go(func() {
			defer cancel() // After a panic, pollAll returns and Wait passes it on.
			_ = pause(ctx, every*time.Duration(i)/time.Duration(len(endpoints)))
			pollOne(ctx, endpoint, every, ask, results)
		})
	}
	p := panel{last: map[string]election.Notice{}, patience: every + answerLimit}
	silence := time.NewTimer(p.patience + every + longestPause)
	defer silence.Stop()
	var failure error
	tried := map[string]bool{} // the endpoints that have answered or failed
	for {
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), failure)
		case <-silence.C:
			if slices.ContainsFunc(endpoints, func(e string) bool { return !tried[e] }) { // Its login has a time limit of its own.
				silence.Reset(every)
				continue
			}
			return cmp.Or(failure, errors.New("every node that answers has outdated information"))
		case r := <-results:
			tried[r.endpoint] = true
			if before := p; r.err == nil && p.admits(time.Now(), r.endpoint, r.answer.Notice) {
				if _, r.err = report(r.answer); r.err != nil {
					p = before // a node of another cluster must not silence the others
				} else {
					p.patience = every + max(answerLimit, 2*adaptiveTimeout(ctx, 0)) // An answer can need several slow requests.
					silence.Reset(p.patience + every + longestPause)
				}
			}
			failure = cmp.Or(r.err, failure)
		}
	}
}

func pollOne(ctx context.Context, endpoint string, every time.Duration, ask asker, results chan<- polled) {
	pass := func(r polled) {
		select {
		case results <- r:
		case <-ctx.Done():
		}
	}
	var refused refusedLogins
	for ctx.Err() == nil {
		err := ask(ctx, endpoint, func(a Answer) error {
			pass(polled{endpoint: endpoint, answer: a})
			return pause(ctx, max(leastGap, every-time.Since(a.Asked)))
		})
		pass(polled{endpoint: endpoint, err: err})
		_ = pause(ctx, max(every, heartbeat, refused.pauseAfter(err)))
	}
}
