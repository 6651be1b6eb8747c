// Package dns resolves host names, and chooses among their addresses for a new connection.
//
// Only the system's resolver knows how long a lookup may take: each unresponsive name server costs its timeout, for each search domain. So
// a lookup continues after its caller has run out of time, and its answer serves the next caller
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
	// LookupTimeout only guards against a resolver that never returns. The limits of resolv.conf end a lookup sooner.
	LookupTimeout = 2 * time.Minute
	// serveStaleAfter is how long a lookup may run before its callers use the cached answer, if there is one. If the previous lookup of the
	// name took longer than this, they use the cached answer at once.
	serveStaleAfter = 500 * time.Millisecond
	// unusedEntryTTL is how long after its last lookup a name may be removed from the cache.
	unusedEntryTTL = time.Hour
)

// Resolver finds the addresses of a name. *net.Resolver implements it. LookupNetIP must return when ctx ends.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// DefaultCache is the Cache of this process.
var DefaultCache = NewCache(SystemResolver{})

// Cache keeps the last answer for each name, for the times when DNS is slow or fails. It is safe for any goroutine.
type Cache struct {
	resolver Resolver

	mu     sync.Mutex // guards the fields below and those of the entries; nothing blocks while it is held
	maxTTL time.Duration
	names  map[string]*cacheEntry
}

// cacheEntry holds the last answer, the last lookup and the dial state of one host name.
type cacheEntry struct {
	addrs      []netip.Addr // the last answer; the slice is replaced, never modified
	answeredAt time.Time
	lastLookup *lookup
	wasSlow    bool // the last finished lookup took longer than serveStaleAfter

	roundRobinCounter  int                          // counts connections, so that they take the addresses in turn
	deprioritizedUntil map[netip.AddrPort]time.Time // until when an address is tried after all others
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
	return &Cache{resolver: r, names: map[string]*cacheEntry{}}
}

// SetMaxAgeAfterNotFound sets the age up to which a cached answer is still used after DNS has said that the name does not exist (dns_max_ttl). The
// initial value is 0.
func (c *Cache) SetMaxAgeAfterNotFound(ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxTTL = ttl
}

// LookupUncached looks a name up and returns the result of that lookup, never a cached answer. It blocks until the lookup finishes or ctx ends.
func (c *Cache) LookupUncached(ctx context.Context, name string) ([]netip.Addr, error) {
	l, _ := c.joinOrStartLookup(name)
	select {
	case <-l.done:
		return slices.Clone(l.addrs), l.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// LookupNetIP implements Resolver, for the network "ip". It looks the name up, and falls back on the cached answer if the lookup is slow or
// fails. If DNS says that the name does not exist, the fallback is limited (see SetMaxAgeAfterNotFound).
func (c *Cache) LookupNetIP(ctx context.Context, _, name string) ([]netip.Addr, error) {
	l, useCached := c.joinOrStartLookup(name)
	select {
	case <-l.done:
	case <-useCached:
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
	return slices.Clone(c.entryFor(name).addrs)
}

// entryFor returns the cache entry of a name. If there is none, it evicts the unused entries and creates one. mu must be held.
func (c *Cache) entryFor(name string) *cacheEntry {
	if c.names[name] == nil {
		maps.DeleteFunc(c.names, func(_ string, r *cacheEntry) bool {
			return r.lastLookup == nil || time.Since(r.lastLookup.began) > unusedEntryTTL
		})
		c.names[name] = &cacheEntry{deprioritizedUntil: map[netip.AddrPort]time.Time{}}
	}
	return c.names[name]
}

// joinOrStartLookup returns the running lookup of a name, or starts one. The returned channel fires when the caller should stop waiting and
// use the cached answer, if there is one.
func (c *Cache) joinOrStartLookup(name string) (_ *lookup, useCached <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.entryFor(name)
	if r.lastLookup == nil || !r.lastLookup.isUnderWay() {
		l := &lookup{began: time.Now(), done: make(chan struct{})}
		r.lastLookup = l
		fail := func(p *guard.Panic) {
			l.addrs = nil
			l.err = p
			close(l.done)
		}
		guard.Go(fail, func() { c.runLookup(name, r, l) })
	}
	if r.wasSlow {
		return r.lastLookup, time.After(0)
	}
	return r.lastLookup, time.After(serveStaleAfter - time.Since(r.lastLookup.began))
}

// runLookup performs a lookup and stores its result in l and r. It runs on its own goroutine, independent of any caller's context, and ends
// within LookupTimeout.
func (c *Cache) runLookup(name string, r *cacheEntry, l *lookup) {
	ctx, cancel := context.WithTimeout(context.Background(), LookupTimeout)
	defer cancel()
	l.addrs, l.err = c.resolver.LookupNetIP(ctx, "ip", name)
	for i, addr := range l.addrs {
		l.addrs[i] = addr.Unmap()
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	r.wasSlow = time.Since(l.began) > serveStaleAfter
	switch {
	case l.err == nil:
		r.addrs = l.addrs
		r.answeredAt = time.Now()
	case isNotFound(l.err) && time.Since(r.answeredAt) >= c.maxTTL:
		r.addrs = nil // The addresses may belong to another server by now.
	}
	close(l.done)
}
