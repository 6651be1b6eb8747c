// Package connreserve keeps the pools from starving Fencepost's internal connections on a server that allows fewer connections than the
// pools want.
//
// When such a server refuses an internal login, SlotRequests creates a SlotRequest and passes it to the pools. One pool closes a connection
// that counts towards the same limit. No pool then opens a connection under that limit until the internal login has succeeded, or
// slotReservationTime has passed. Decision 0070 has the reasons.
package connreserve

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// requestRepeatInterval is the age from which another refused login replaces a SlotRequest that no pool has fulfilled. The pools are
	// asked again because their connections change.
	requestRepeatInterval = time.Second
	// slotReservationTime is how long the pools must not use a connection slot that was freed for an internal login. Internal logins are
	// retried several times within this period.
	slotReservationTime = 2 * time.Second
	// requestTTL is how long a SlotRequest stays valid after its login was last refused. By then nobody retries that login any more.
	requestTTL = 10 * time.Second
	// maxBackoff is the longest wait before the pools are asked for another connection, after closing one did not help the internal login.
	maxBackoff = 10 * time.Minute
)

// SlotRequests holds one process's requests that the pools close a connection to make room for an internal login. It has at most one for
// each of a server's connection limits. It is safe for any goroutine. A nil *SlotRequests is valid and requests nothing.
type SlotRequests struct {
	notifyPools func(*SlotRequest)

	count   atomic.Int32 // len(byLimit), so that the pools need no lock while there is no request
	mu      sync.Mutex   // guards byLimit and its requests' fields; not held while notifyPools is called
	byLimit map[ConnectionLimit]*SlotRequest
}

// SlotRequest asks the pools to close one connection, to make room for an internal login that a server has refused. The connection must
// count towards the limit that caused the refusal, such as max_connections.
type SlotRequest struct {
	Limit ConnectionLimit

	owner         *SlotRequests
	createdAt     time.Time
	lastRefusedAt time.Time     // when the server last refused the internal login
	fulfilledAt   time.Time     // when a pool agreed to close a connection; zero if none has
	backoff       time.Duration // how long after fulfilledAt the next request may be made
	pooledConns   int           // connections under the limit that the pools have reported
}

// New returns an empty SlotRequests. The callback must pass a SlotRequest to all pools, and must not block.
func New(notifyPools func(*SlotRequest)) *SlotRequests {
	return &SlotRequests{notifyPools: notifyPools, byLimit: map[ConnectionLimit]*SlotRequest{}}
}

// RecordInternalLoginResult records the result of one of Fencepost's internal logins; err is nil if the login succeeded. If the server had too many
// connections, the pools may be asked to close one. A success removes each SlotRequest whose connection limit applies to the login. The
// caller must retry a refused login itself.
func (r *SlotRequests) RecordInternalLoginResult(login Login, err error) {
	if r == nil {
		return
	}
	limit, isFull := ExceededLimit(login, err)
	switch {
	case isFull:
		if c := r.newRequestIfDue(limit, time.Now()); c != nil {
			r.notifyPools(c)
		}
	case err == nil:
		r.removeWhere(func(c *SlotRequest) bool { return c.Limit.AppliesTo(login) })
	}
}

// newRequestIfDue records that a login was refused because of limit. It returns a new SlotRequest, or nil if it is too early to replace the
// previous request for that limit.
func (r *SlotRequests) newRequestIfDue(limit ConnectionLimit, now time.Time) *SlotRequest {
	r.removeWhere(func(c *SlotRequest) bool { return c.isExpired(now) })
	r.mu.Lock()
	defer r.mu.Unlock()
	pause := slotReservationTime
	if last := r.byLimit[limit]; last != nil {
		last.lastRefusedAt = now
		due := last.createdAt.Add(requestRepeatInterval)
		pause = last.backoff
		if !last.fulfilledAt.IsZero() {
			// Another program has taken the freed slot. Back off, so that it cannot get all of the pools' connections in this way.
			due = last.fulfilledAt.Add(last.backoff)
			pause = min(4*last.backoff, maxBackoff)
		}
		if now.Before(due) {
			return nil
		}
	}
	c := &SlotRequest{Limit: limit, owner: r, createdAt: now, lastRefusedAt: now, backoff: pause}
	r.byLimit[limit] = c
	r.count.Store(int32(len(r.byLimit)))
	return c
}

func (r *SlotRequests) removeWhere(which func(*SlotRequest) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byLimit, func(_ ConnectionLimit, c *SlotRequest) bool { return which(c) })
	r.count.Store(int32(len(r.byLimit)))
}

// IsSlotReservedAgainst reports whether a pool must not log in now, because it would take a connection slot that was freed for an internal login.
func (r *SlotRequests) IsSlotReservedAgainst(login Login) bool {
	if r == nil || r.count.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.byLimit {
		if c.Limit.AppliesTo(login) && time.Since(c.fulfilledAt) < slotReservationTime {
			return true
		}
	}
	return false
}

// AddPooledConnections adds to the count of pooled connections under the request's limit. Each pool reports its connections on each event
// loop. OfferConnectionToClose uses the total.
func (c *SlotRequest) AddPooledConnections(connections int) {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	c.pooledConns += connections
}

// OfferConnectionToClose offers a pooled connection for the request. If the result is true, the caller must close that connection. The
// offer is declined if the request is already fulfilled, removed, replaced or expired. It is also declined if the pools have reported at
// most one connection under the limit, because no client could be served without it.
func (c *SlotRequest) OfferConnectionToClose() bool {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	now := time.Now()
	isOpen := c.owner.byLimit[c.Limit] == c && c.fulfilledAt.IsZero() && !c.isExpired(now)
	if !isOpen || c.pooledConns < 2 {
		return false
	}
	c.fulfilledAt = now
	return true
}

func (c *SlotRequest) isExpired(now time.Time) bool { return now.Sub(c.lastRefusedAt) >= requestTTL }
