package frontend

import (
	"net/netip"
	"sync"
	"time"

	"fencepost/internal/mono"
	"fencepost/internal/sqltext"
)

const (
	// maxRefusalGap is ample time for a pool to check its next connection.
	maxRefusalGap = 250 * time.Millisecond
	// retryTime covers that check even if the application stalls, or its pool sleeps first. psycopg_pool sleeps for up to 3.3 s
	// if two other members refuse its checks meanwhile.
	retryTime = 4 * time.Second
	// lastCall is the end of the linger, in which no ping passes. It would vouch for a connection that ends before the request comes.
	lastCall = time.Second
	// maxSelectDelay outlasts the lifetime of two minutes that the manual gives to pools.
	maxSelectDelay = 125 * time.Second
)

// PingRefusals spreads the refusals of pings over time, for all loops. A pool that meets a failed check tries its next connection, and
// some pools sleep for longer and longer while those fail too. So a pool's next ping after a refusal passes. Several processes can look
// like one pool, so there is also a gap between any two refusals.
type PingRefusals struct {
	// Before selectsFrom, SELECT 1 is served. It may be an application's own, whose pool needs that time to leave by its lifetime.
	selectsFrom mono.Time
	lastCallAt  mono.Time
	// earlyGap holds before selectsFrom, and lateGap from then on.
	earlyGap, lateGap time.Duration

	mu   sync.Mutex // guards the following fields
	next mono.Time
	// retriesUntil has the pools whose last ping was refused.
	retriesUntil map[clientPool]mono.Time
}

// clientPool is what the connections of one application's pool have in common.
type clientPool struct {
	Application
	from netip.Addr
}

// NewPingRefusals paces them so that all clients can leave in a third of the time in which their kind of ping is refused.
func NewPingRefusals(now mono.Time, linger time.Duration, clients int64) *PingRefusals {
	gapWithin := func(period time.Duration) time.Duration {
		return min(period/3/time.Duration(max(clients, 1)), maxRefusalGap)
	}
	selectDelay := min(linger/6*5, maxSelectDelay, linger-lastCall)
	return &PingRefusals{
		selectsFrom:  now.Add(selectDelay),
		lastCallAt:   now.Add(linger - lastCall),
		earlyGap:     gapWithin(linger),
		lateGap:      gapWithin(linger - selectDelay),
		retriesUntil: map[clientPool]mono.Time{},
	}
}

// letsPass notes a ping, and reports whether it must be served.
func (r *PingRefusals) letsPass(ping sqltext.Ping, pool clientPool, now mono.Time) bool {
	if ping == sqltext.SelectOne && now < r.selectsFrom {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	isRetry := now < r.retriesUntil[pool]
	delete(r.retriesUntil, pool)
	isTooSoon := isRetry || now < r.next
	return isTooSoon && now < r.lastCallAt
}

func (r *PingRefusals) noteRefusal(pool clientPool, now mono.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	gap := r.lateGap
	if now < r.selectsFrom {
		gap = r.earlyGap
	}
	r.next = now.Add(gap)
	r.retriesUntil[pool] = now.Add(retryTime)
}
