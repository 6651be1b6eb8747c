package frontend

import (
	"net/netip"
	"sync"
	"time"

	"fencepost/internal/mono"
)

const (
	// maxRefusalGap is ample time for a pool to check its next connection.
	maxRefusalGap = 250 * time.Millisecond
	// retryTime covers that check even if the application stalls, or its pool sleeps first.
	retryTime = 3 * time.Second
	// lastCall is the end of the linger, in which no ping passes. It would vouch for a connection that ends before the request comes.
	lastCall = time.Second
	// Members that refuse pings at the same time do so only in a window at the start of each period of the wall clock. psycopg_pool sleeps
	// for 0.9 to 1.1 s after its second failed check, so its third falls between two windows. The period is no whole number of seconds,
	// so that a check by a timer does not miss every window.
	refusalWindow = 800 * time.Millisecond
	refusalPeriod = 2100 * time.Millisecond
)

// PingRefusals spreads the refusals of pings over time, for all loops. A pool that meets a failed check tries its next connection, and
// some pools sleep for longer and longer while those fail too. So a pool's next ping after a refusal passes. Several processes can look
// like one pool, so there is also a gap between any two refusals.
type PingRefusals struct {
	gap        time.Duration
	lastCallAt mono.Time

	mu           sync.Mutex // guards the following fields
	othersRefuse bool
	// periodBegan is the start of a past period.
	periodBegan mono.Time
	next        mono.Time
	// retriesUntil has the pools whose last ping was refused.
	retriesUntil map[clientPool]mono.Time
}

// clientPool is what the connections of one application's pool have in common.
type clientPool struct {
	Application
	from netip.Addr
}

// NewPingRefusals paces them so that all clients can have left after a third of the linger.
func NewPingRefusals(now mono.Time, linger time.Duration, clients int64) *PingRefusals {
	gap := linger / 3 / time.Duration(max(clients, 1))
	return &PingRefusals{gap: min(gap, maxRefusalGap), lastCallAt: now.Add(linger - lastCall), retriesUntil: map[clientPool]mono.Time{}}
}

// SetOthersRefuse says whether other members may be refusing pings too. A pool's next connection may lead to one of them.
func (r *PingRefusals) SetOthersRefuse(now time.Time, othersRefuse bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.othersRefuse = othersRefuse
	intoPeriod := time.Duration(now.UnixNano()) % refusalPeriod
	r.periodBegan = mono.Of(now).Add(-intoPeriod - refusalPeriod) // A loop's clock may be a little behind now.
}

// keepsToWindows is false for a connection that cannot expect two more pings, judging by how long it was idle. It might not leave in time.
func (r *PingRefusals) keepsToWindows(now mono.Time, idle time.Duration) bool {
	return r.othersRefuse && now.Add(2*idle) < r.lastCallAt
}

// letsPass notes a ping, and reports whether it must be served.
func (r *PingRefusals) letsPass(pool clientPool, now mono.Time, idle time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	isRetry := now < r.retriesUntil[pool]
	delete(r.retriesUntil, pool)
	isBetweenWindows := r.keepsToWindows(now, idle) && now.Sub(r.periodBegan)%refusalPeriod >= refusalWindow
	isTooSoon := isRetry || isBetweenWindows || now < r.next
	return isTooSoon && now < r.lastCallAt
}

func (r *PingRefusals) noteRefusal(pool clientPool, now mono.Time, idle time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	gap := r.gap
	if r.keepsToWindows(now, idle) {
		gap /= 3 // As many clients have to leave in about a third of the time.
	}
	r.next = now.Add(gap)
	r.retriesUntil[pool] = now.Add(retryTime)
}
