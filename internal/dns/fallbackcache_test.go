package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// zone is a resolver that gives the same answer for every name.
type zone struct {
	mu      sync.Mutex // guards the fields below
	delay   time.Duration
	addrs   string // separated by spaces
	err     error
	lookups int
}

func (z *zone) set(delay time.Duration, addrs string, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.delay, z.addrs, z.err = delay, addrs, err
}

func (z *zone) LookupNetIP(context.Context, string, string) (addrs []netip.Addr, err error) {
	z.mu.Lock()
	z.lookups++
	delay, text, err := z.delay, z.addrs, z.err
	z.mu.Unlock()
	time.Sleep(delay)
	for _, a := range strings.Fields(text) {
		addrs = append(addrs, netip.MustParseAddr(a))
	}
	return addrs, err
}

// withCache runs a test in a bubble, and lets its lookups end.
func withCache(t *testing.T, addrs string, test func(t *testing.T, z *zone, c *Cache)) {
	synctest.Test(t, func(t *testing.T) {
		z := &zone{addrs: addrs}
		test(t, z, NewCache(z))
		time.Sleep(LookupTimeout)
	})
}

// wantLookup checks the result of a lookup that has 2 s, and how long it took.
func wantLookup(t *testing.T, c *Cache, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	began := time.Now()
	addrs, err := c.LookupNetIP(ctx, "ip", "db")
	got := fmt.Sprint(addrs, " after ", time.Since(began))
	if err != nil {
		got = fmt.Sprint("error after ", time.Since(began))
	}
	if got != want {
		t.Errorf("got %s (%v), want %s", got, err, want)
	}
}

func TestQuickAnswerCountsAtOnce(t *testing.T) {
	withCache(t, "10.0.0.1", func(t *testing.T, z *zone, c *Cache) {
		c.SetMaxAgeAfterNotFound(time.Hour)
		wantLookup(t, c, "[10.0.0.1] after 0s")
		z.set(time.Millisecond, "::ffff:10.0.0.2", nil)
		wantLookup(t, c, "[10.0.0.2] after 1ms")
	})
}

func TestSlowLookupServesALaterCaller(t *testing.T) {
	withCache(t, "", func(t *testing.T, z *zone, c *Cache) {
		z.set(5*time.Second, "10.0.0.1", nil)
		wantLookup(t, c, "error after 2s")
		wantLookup(t, c, "error after 2s")
		wantLookup(t, c, "[10.0.0.1] after 1s")
		if z.lookups != 1 {
			t.Errorf("%d lookups", z.lookups)
		}
		z.set(5*time.Second, "10.0.0.2", nil)
		wantLookup(t, c, "[10.0.0.1] after 0s")
		time.Sleep(6 * time.Second)
		wantLookup(t, c, "[10.0.0.2] after 0s")
	})
}

func TestLastAnswerOutlivesAFailure(t *testing.T) {
	withCache(t, "10.0.0.1", func(t *testing.T, z *zone, c *Cache) {
		wantLookup(t, c, "[10.0.0.1] after 0s")
		failure := &net.DNSError{Err: "server misbehaving", IsTemporary: true}
		z.set(0, "", failure)
		time.Sleep(time.Minute)
		wantLookup(t, c, "[10.0.0.1] after 0s")
		if _, err := c.LookupUncached(t.Context(), "db"); !errors.Is(err, failure) {
			t.Errorf("Refresh returned %v", err)
		}
		z.set(10*time.Second, "", failure)
		wantLookup(t, c, "[10.0.0.1] after 500ms")
	})
}

func TestDeletedNameExpires(t *testing.T) {
	withCache(t, "10.0.0.1", func(t *testing.T, z *zone, c *Cache) {
		c.SetMaxAgeAfterNotFound(15 * time.Second)
		wantLookup(t, c, "[10.0.0.1] after 0s")
		z.set(0, "", &net.DNSError{Err: "no such host", IsNotFound: true})
		time.Sleep(14 * time.Second)
		wantLookup(t, c, "[10.0.0.1] after 0s")
		time.Sleep(time.Second)
		wantLookup(t, c, "error after 0s")
	})
}
