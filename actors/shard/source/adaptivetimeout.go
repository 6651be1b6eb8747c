package source

import (
	"context"
	"sync/atomic"
	"time"

	"fencepost/internal/config"
)

// A short timeout gives up a dead endpoint quickly, but would never reach a cluster manager that is only slow. So the timeout grows once
// every endpoint has failed, and then follows the manager's response time (docs/dev/decisions/0082-slow-is-not-dead.md).

// timeoutKey is the context key of an attempt's adaptive timeout. Its value is an *atomic.Int64 that holds a time.Duration.
type timeoutKey struct{}

// adaptiveTimeout returns the timeout for a dial, a login or a request of the attempt in ctx. The parameter usual is its minimum.
func adaptiveTimeout(ctx context.Context, usual time.Duration) time.Duration {
	if patience, ok := ctx.Value(timeoutKey{}).(*atomic.Int64); ok {
		return max(usual, time.Duration(patience.Load()))
	}
	return usual
}

// withAdaptiveTimeout wraps a Watcher so that its timeouts adapt to a slow cluster manager. An attempt is one call of the Watcher. After as
// many unanswered attempts in a row as there are endpoints, the timeout is server_connect_timeout until an answer arrives. After each
// answer, it is twice the time that the answer took, but at most server_connect_timeout.
func withAdaptiveTimeout(c config.Source, watch Watcher) Watcher {
	unanswered := 0 // attempts in a row
	return func(ctx context.Context, attempt int, report Report) error {
		patience := new(atomic.Int64)
		if unanswered >= endpointCount(c) {
			patience.Store(int64(c.LoginLimit))
		}
		unanswered++
		return watch(context.WithValue(ctx, timeoutKey{}, patience), attempt, func(a Answer) (Receipt, error) {
			unanswered = 0
			patience.Store(int64(min(2*time.Since(a.Asked), c.LoginLimit)))
			return report(a)
		})
	}
}

// endpointCount is the number of attempts that it takes to try each endpoint once.
func endpointCount(c config.Source) int { return max(1, len(c.Endpoints)) }
