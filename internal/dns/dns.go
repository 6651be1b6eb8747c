// Package dns finds the addresses of host names, and chooses among them for a new connection.
//
// Only the system's resolver knows how long a lookup may need: each silent name server costs its timeout, for each search domain. So a
// lookup goes on when its caller has run out of time, and its answer serves the next caller
// (docs/dev/decisions/0082-slow-is-not-dead.md).
package dns

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"fencepost/internal/guard"
)

const (
	// LookupLimit only guards against a resolver that never returns. The limits of resolv.conf end a lookup sooner.
	LookupLimit = 2 * time.Minute
	// lookupPatience is how long a lookup is waited for if an earlier answer can take its place.
	lookupPatience = 500 * time.Millisecond
	// forgetAfter is when a name that nobody has looked up is forgotten.
	forgetAfter = time.Hour
)

// Resolver finds the addresses of a name. net.Resolver is one. It returns when ctx ends.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Default is the Cache of this process.
var Default = NewCache(System{})

// Cache keeps the last answer for each name, for the times when DNS is slow or fails. It is safe for any goroutine.
type Cache struct {
	resolver Resolver

	mu     sync.Mutex // guards the fields below and those of the records; nothing blocks while it is held
	maxTTL time.Duration
	names  map[string]*record
}

// record is what is known of one name.
type record struct {
	addrs    []netip.Addr // of the last answer; replaced, never changed
	answered time.Time
	last     *lookup
	wasSlow  bool // the last lookup that has ended needed more than lookupPatience

	turn   int                          // counts connections, so that they take the addresses in turn
	banned map[netip.AddrPort]time.Time // until when the other addresses go first
}

// lookup is one query of the resolver. Its result may be read once done is closed.
type lookup struct {
	began time.Time
	done  chan struct{}
	addrs []netip.Addr
	err   error
}

func (l *lookup) isUnderWay() bool {
	select {
	case <-l.done:
		return false
	default:
		return true
	}
}

// NewCache returns an empty Cache.
func NewCache(r Resolver) *Cache {
	return &Cache{resolver: r, names: map[string]*record{}}
}

// SetMaxTTL says how long an answer still serves when DNS says that the name does not exist (dns_max_ttl). It is 0 at first.
func (c *Cache) SetMaxTTL(ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxTTL = ttl
}

// Refresh looks a name up, and returns the result of that lookup. It blocks until ctx ends at most.
func (c *Cache) Refresh(ctx context.Context, name string) ([]netip.Addr, error) {
	l, _ := c.join(name)
	select {
	case <-l.done:
		return slices.Clone(l.addrs), l.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// LookupNetIP implements Resolver, for the network "ip". It looks the name up, and returns the last answer if the lookup is slow or fails.
func (c *Cache) LookupNetIP(ctx context.Context, _, name string) ([]netip.Addr, error) {
	l, impatient := c.join(name)
	select {
	case <-l.done:
	case <-impatient:
	case <-ctx.Done():
	}
	if addrs := c.lastAnswer(name); len(addrs) > 0 {
		return addrs, nil
	}
	select {
	case <-l.done:
		return slices.Clone(l.addrs), l.err
	case <-ctx.Done():
		return nil, &net.DNSError{Name: name, Err: "no answer in time", IsTimeout: true, UnwrapErr: ctx.Err()}
	}
}

func (c *Cache) lastAnswer(name string) []netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.record(name).addrs)
}

// record returns the record of a name, which may be new. mu must be held.
func (c *Cache) record(name string) *record {
	if c.names[name] == nil {
		maps.DeleteFunc(c.names, func(_ string, r *record) bool { return r.last == nil || time.Since(r.last.began) > forgetAfter })
		c.names[name] = &record{banned: map[netip.AddrPort]time.Time{}}
	}
	return c.names[name]
}

// join returns the lookup of a name that is under way, or begins one. impatient fires when an earlier answer should take its place.
func (c *Cache) join(name string) (_ *lookup, impatient <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.record(name)
	if r.last == nil || !r.last.isUnderWay() {
		l := &lookup{began: time.Now(), done: make(chan struct{})}
		r.last = l
		fail := func(p *guard.Panic) {
			l.addrs, l.err = nil, p
			close(l.done)
		}
		guard.Go(fail, func() { c.run(name, r, l) })
	}
	if r.wasSlow {
		return r.last, time.After(0)
	}
	return r.last, time.After(lookupPatience - time.Since(r.last.began))
}

// run is the goroutine of a lookup. It belongs to no caller, and ends within LookupLimit.
func (c *Cache) run(name string, r *record, l *lookup) {
	ctx, cancel := context.WithTimeout(context.Background(), LookupLimit)
	defer cancel()
	l.addrs, l.err = c.resolver.LookupNetIP(ctx, "ip", name)
	for i, addr := range l.addrs {
		l.addrs[i] = addr.Unmap()
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	r.wasSlow = time.Since(l.began) > lookupPatience
	switch {
	case l.err == nil:
		r.addrs = l.addrs
		r.answered = time.Now()
	case isNotFound(l.err) && time.Since(r.answered) >= c.maxTTL:
		r.addrs = nil // They may be another server's by now.
	}
	close(l.done)
}
