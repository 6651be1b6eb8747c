package source

import (
	"context"
	"sync/atomic"
	"time"

	"fencepost/internal/config"
)

// A short time limit leaves a dead endpoint quickly, but would never reach a manager that is only slow. So the limit grows once every
// endpoint has failed, and then follows the manager's pace (docs/dev/decisions/0082-slow-is-not-dead.md).

// patienceKey finds the patience of an attempt in its context: an *atomic.Int64 that holds a time.Duration.
type patienceKey struct{}

// limitOf returns the time limit for a dial, a login or a request, which is at least the usual one.
func limitOf(ctx context.Context, usual time.Duration) time.Duration {
	if patience, ok := ctx.Value(patienceKey{}).(*atomic.Int64); ok {
		return max(usual, time.Duration(patience.Load()))
	}
	return usual
}

// withPatience gives an attempt server_connect_timeout until its first answer, if no endpoint has answered within the usual limit.
func withPatience(c config.Source, watch Watcher) Watcher {
	unanswered := 0 // attempts in a row
	return func(ctx context.Context, attempt int, report Report) error {
		patience := new(atomic.Int64)
		if unanswered >= endpointsOf(c) {
			patience.Store(int64(c.LoginLimit))
		}
		unanswered++
		return watch(context.WithValue(ctx, patienceKey{}, patience), attempt, func(a Answer) (Receipt, error) {
			unanswered = 0
			patience.Store(int64(min(2*time.Since(a.Asked), c.LoginLimit)))
			return report(a)
		})
	}
}

// endpointsOf is the number of attempts after which each endpoint has had one.
func endpointsOf(c config.Source) int { return max(1, len(c.Endpoints)) }
