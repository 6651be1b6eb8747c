package frontend

import (
	"net/netip"
	"sync"
	"time"

	"fencepost/internal/monotime"
	"fencepost/internal/sqltext"
)

const (
	// maxRefusalGap bounds the gap between two refusals. It is ample time for an application's pool to check its next connection.
	maxRefusalGap = 250 * time.Millisecond
	// pingRetryWindow is how long after a refusal the next ping of the same application pool counts as its retry, and is served. It is long
	// enough even if the application stalls, or its pool sleeps first. psycopg_pool sleeps for up to 3.3 s if two other members of the
	// fleet refuse its pings meanwhile.
	pingRetryWindow = 4 * time.Second
	// finalRefusalPeriod is the last part of the linger, in which refusals are no longer paced. A successful ping would then vouch for a
	// connection that is closed before the application's request arrives.
	finalRefusalPeriod = time.Second
	// maxSelectOneGrace bounds how long SELECT 1 is served during a linger. It exceeds the connection lifetime of two minutes that the
	// manual recommends for application pools.
	maxSelectOneGrace = 125 * time.Second
)

// ShutdownPingRefusalPacer spreads the refusals of pings over the linger (drain_linger), the part of a shutdown in which connected clients are
// still served. A ping is a connection check by an application's pool, and refusing it makes the pool move that connection elsewhere. All
// event loops share the pacer.
//
// An application's pool tries its next connection when a ping fails, and some pools back off for longer and longer while the pings keep
// failing. So the pool's next ping after a refusal is served. Several processes can look like one pool, so there is also a gap between any
// two refusals.
type ShutdownPingRefusalPacer struct {
	// Before refuseSelectOneFrom, SELECT 1 is always served. It may be the application's own query rather than a ping, and that
	// application's pool needs the time to retire its connections by their lifetime.
	refuseSelectOneFrom monotime.Time
	refuseAllFrom       monotime.Time
	// earlyGap is the minimum time between two refusals before refuseSelectOneFrom. lateGap applies from then on.
	earlyGap, lateGap time.Duration

	mu            sync.Mutex // guards the following fields
	nextRefusalAt monotime.Time
	// retriesUntil has the application pools whose last ping was refused, each with the end of its pingRetryWindow.
	retriesUntil map[applicationPoolKey]monotime.Time
}

// applicationPoolKey identifies an application's connection pool by what its connections have in common.
type applicationPoolKey struct {
	Application
	from netip.Addr
}

// NewPingRefusalPacer returns a pacer for a shutdown whose drain_linger begins now. Each kind of ping is refused during a certain part of
// that time. The gaps between refusals are chosen so that all clients can be refused within a third of that part.
func NewPingRefusalPacer(now monotime.Time, linger time.Duration, clients int64) *ShutdownPingRefusalPacer {
	gapWithin := func(period time.Duration) time.Duration {
		return min(period/3/time.Duration(max(clients, 1)), maxRefusalGap)
	}
	selectDelay := min(linger/6*5, maxSelectOneGrace, linger-finalRefusalPeriod)
	return &ShutdownPingRefusalPacer{
		refuseSelectOneFrom: now.Add(selectDelay),
		refuseAllFrom:       now.Add(linger - finalRefusalPeriod),
		earlyGap:            gapWithin(linger),
		lateGap:             gapWithin(linger - selectDelay),
		retriesUntil:        map[applicationPoolKey]monotime.Time{},
	}
}

// shouldServePing reports whether a ping must be answered normally, because it is too early for a refusal. The first ping of an
// application's pool after a refusal counts as its retry, which this call uses up.
func (r *ShutdownPingRefusalPacer) shouldServePing(ping sqltext.PingKind, pool applicationPoolKey, now monotime.Time) bool {
	if ping == sqltext.SelectOnePing && now < r.refuseSelectOneFrom {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	isRetry := now < r.retriesUntil[pool]
	delete(r.retriesUntil, pool)
	isTooSoon := isRetry || now < r.nextRefusalAt
	return isTooSoon && now < r.refuseAllFrom
}

func (r *ShutdownPingRefusalPacer) noteRefusal(pool applicationPoolKey, now monotime.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	gap := r.lateGap
	if now < r.refuseSelectOneFrom {
		gap = r.earlyGap
	}
	r.nextRefusalAt = now.Add(gap)
	r.retriesUntil[pool] = now.Add(pingRetryWindow)
}
