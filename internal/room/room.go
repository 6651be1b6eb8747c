// Package room keeps the pools from starving Fencepost's own connections at a server that has less room than the pools want.
//
// When such a server refuses one of our own logins, the Room makes a Claim and shows it to the pools. One pool closes a connection
// that counts towards the same limit. No pool then opens a connection under that limit until our login has been repeated.
// Decision 0070 has the reasons.
package room

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// repeatAfter is the age at which a claim that no pool has met is shown again, because the pools' connections change.
	repeatAfter = time.Second
	// keepFor is how long the pools leave a freed place alone. Our own logins are repeated several times within it.
	keepFor = 2 * time.Second
	// forgetAfter is how long a claim outlives its last refusal. By then nobody tries that login any more.
	forgetAfter = 10 * time.Second
	// maxPause bounds the time between two connections that are closed in vain.
	maxPause = 10 * time.Minute
)

// Room holds the claims of one process. It is safe for any goroutine. A nil Room makes no claims.
type Room struct {
	show func(*Claim)

	count  atomic.Int32 // len(claims), so that the pools need no lock while there is no claim
	mu     sync.Mutex   // guards claims and their fields; show is not called while it is held
	claims map[Limit]*Claim
}

// Claim asks the pools to close one connection that counts towards a limit.
type Claim struct {
	Limit Limit

	room    *Room
	made    time.Time
	refused time.Time     // when our login was refused last
	met     time.Time     // when a pool agreed to close a connection; zero: none has
	pause   time.Duration // how long after met the next claim may be made
	pooled  int           // connections under the limit that the pools have reported
}

// New makes a Room. show passes a claim to all pools, and must not block.
func New(show func(*Claim)) *Room {
	return &Room{show: show, claims: map[Limit]*Claim{}}
}

// Note takes the result of a login of our own; err is nil if it has succeeded. The caller repeats a refused login by itself.
func (r *Room) Note(login Login, err error) {
	if r == nil {
		return
	}
	limit, isFull := LimitOf(login, err)
	switch {
	case isFull:
		if c := r.claim(limit, time.Now()); c != nil {
			r.show(c)
		}
	case err == nil:
		r.drop(func(c *Claim) bool { return c.Limit.Counts(login) })
	}
}

// claim returns a new claim, or nil if the last one stands.
func (r *Room) claim(limit Limit, now time.Time) *Claim {
	r.drop(func(c *Claim) bool { return c.isForgotten(now) })
	r.mu.Lock()
	defer r.mu.Unlock()
	pause := keepFor
	if last := r.claims[limit]; last != nil {
		last.refused = now
		due := last.made.Add(repeatAfter)
		pause = last.pause
		if !last.met.IsZero() {
			// Another program has taken the freed place. It must not get all of the pools' connections in this way.
			due = last.met.Add(last.pause)
			pause = min(4*last.pause, maxPause)
		}
		if now.Before(due) {
			return nil
		}
	}
	c := &Claim{Limit: limit, room: r, made: now, refused: now, pause: pause}
	r.claims[limit] = c
	r.count.Store(int32(len(r.claims)))
	return c
}

func (r *Room) drop(which func(*Claim) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.claims, func(_ Limit, c *Claim) bool { return which(c) })
	r.count.Store(int32(len(r.claims)))
}

// Reserved reports whether a pool must not log in now, because it would take a place that was freed for a login of our own.
func (r *Room) Reserved(login Login) bool {
	if r == nil || r.count.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.claims {
		if c.Limit.Counts(login) && time.Since(c.met) < keepFor {
			return true
		}
	}
	return false
}

// Report tells the claim how many connections under its limit a pool has on one event loop.
func (c *Claim) Report(connections int) {
	c.room.mu.Lock()
	defer c.room.mu.Unlock()
	c.pooled += connections
}

// Meet offers a connection. If the result is true, the caller must close it. The pools' only connection under a limit is not taken,
// because no client could be served without it.
func (c *Claim) Meet() bool {
	c.room.mu.Lock()
	defer c.room.mu.Unlock()
	now := time.Now()
	isOpen := c.room.claims[c.Limit] == c && c.met.IsZero() && !c.isForgotten(now)
	if !isOpen || c.pooled < 2 {
		return false
	}
	c.met = now
	return true
}

func (c *Claim) isForgotten(now time.Time) bool { return now.Sub(c.refused) >= forgetAfter }
