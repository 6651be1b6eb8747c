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
)

// PingRefusals spreads the refusals of pings over time, for all loops. A pool that meets a failed check tries its next connection, and
// some pools sleep for longer and longer while those fail too. So a pool's next ping after a refusal passes. Several processes can look
// like one pool, so there is also a gap between any two refusals.
type PingRefusals struct {
	gap        time.Duration
	lastCallAt mono.Time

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

// NewPingRefusals paces them so that all clients can have left after a third of the linger.
func NewPingRefusals(now mono.Time, linger time.Duration, clients int64) *PingRefusals {
	gap := linger / 3 / time.Duration(max(clients, 1))
	return &PingRefusals{gap: min(gap, maxRefusalGap), lastCallAt: now.Add(linger - lastCall), retriesUntil: map[clientPool]mono.Time{}}
}

// letsPass notes a ping, and reports whether it must be served.
func (r *PingRefusals) letsPass(pool clientPool, now mono.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	isRetry := now < r.retriesUntil[pool]
	delete(r.retriesUntil, pool)
	return now < r.lastCallAt && (isRetry || now < r.next)
}

func (r *PingRefusals) noteRefusal(pool clientPool, now mono.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = now.Add(r.gap)
	r.retriesUntil[pool] = now.Add(retryTime)
}
