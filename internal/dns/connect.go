package dns

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"fencepost/internal/guard"
)

// banTime is how long the other addresses of a name go before one that failed or was late.
const banTime = 15 * time.Second

// Connector makes one connection to a host, whose name may have several addresses.
type Connector[C any] struct {
	// Open connects to "ip:port", and returns when ctx ends at the latest. Calls may overlap. The end of ctx must not close the result.
	Open func(ctx context.Context, address string) (C, error)
	// Close ends a connection that has come too late.
	Close func(C)
	// HeadStart is how long an attempt runs alone. After that, the next address is tried beside it.
	HeadStart time.Duration
	// Denies reports whether an error concerns the caller and not the address, so that no other address is tried. It may be nil.
	Denies func(error) bool
}

// attempt is the outcome of one call of Open.
type attempt[C any] struct {
	index int
	conn  C
	err   error
}

// Connect returns the first connection that succeeds. host is a name or an IP address. Successive calls begin with a name's addresses
// in turn. It blocks until ctx ends at most.
func (k Connector[C]) Connect(ctx context.Context, c *Cache, host, port string) (none C, err error) {
	if _, err := netip.ParseAddr(host); err == nil {
		return k.Open(ctx, net.JoinHostPort(host, port))
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return none, &net.AddrError{Err: "invalid port", Addr: port}
	}
	addrs, err := c.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return none, err
	}
	if len(addrs) == 0 {
		return none, &net.DNSError{Err: "no addresses", Name: host}
	}
	order := c.order(host, addrs, uint16(number))
	addresses := make([]string, len(order))
	for i, a := range order {
		addresses[i] = a.String()
	}
	return k.race(ctx, addresses, func(index int) { c.ban(host, order[index]) })
}

// First returns the first connection that succeeds to one of several servers, which it tries in order. Open gets the addresses as they
// are. The list must not be empty. First blocks until ctx ends at most.
func (k Connector[C]) First(ctx context.Context, addresses []string) (C, error) {
	return k.race(ctx, addresses, func(int) {})
}

// race tries addresses in order. An attempt that is late goes on, because its server may only be slow.
func (k Connector[C]) race(ctx context.Context, addrs []string, ban func(index int)) (none C, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if end, ok := ctx.Deadline(); ok {
		k.HeadStart = min(k.HeadStart, time.Until(end)/2)
	}
	ended := make(chan attempt[C])
	returned := make(chan struct{})
	defer close(returned)

	var failures error
	var inHeadStart <-chan time.Time // of the latest attempt; nil when that has failed or is late
	for begun, running := 0, 0; ; {
		hasTime := begun == 0 || ctx.Err() == nil
		if inHeadStart == nil && begun < len(addrs) && hasTime {
			k.try(ctx, begun, addrs[begun], ended, returned)
			inHeadStart = time.After(k.HeadStart)
			begun++
			running++
		}
		if running == 0 {
			return none, failures
		}
		select {
		case <-inHeadStart:
			inHeadStart = nil
			ban(begun - 1)
		case a := <-ended:
			isDenied := a.err != nil && k.Denies != nil && k.Denies(a.err)
			if a.err == nil || isDenied || errors.Is(ctx.Err(), context.Canceled) {
				return a.conn, a.err
			}
			running--
			failures = errors.Join(failures, a.err)
			ban(a.index)
			if a.index == begun-1 {
				inHeadStart = nil
			}
		}
	}
}

// try starts one attempt, on a goroutine that ends with ctx.
func (k Connector[C]) try(ctx context.Context, index int, addr string, ended chan<- attempt[C], returned <-chan struct{}) {
	report := func(conn C, err error) {
		select {
		case ended <- attempt[C]{index, conn, err}:
		case <-returned:
			if err == nil {
				k.Close(conn)
			}
		}
	}
	var none C
	guard.Go(func(p *guard.Panic) { report(none, p) }, func() { report(k.Open(ctx, addr)) })
}

// order returns the addresses in the order for the next connection. Only those of the resolver's preferred family take turns, because
// the other family mostly leads to the same servers.
func (c *Cache) order(name string, addrs []netip.Addr, port uint16) []netip.AddrPort {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.record(name)
	maps.DeleteFunc(r.banned, func(_ netip.AddrPort, until time.Time) bool { return time.Now().After(until) })

	var preferred, others, banned []netip.AddrPort
	for _, addr := range slices.Compact(slices.SortedFunc(slices.Values(addrs), netip.Addr.Compare)) {
		a := netip.AddrPortFrom(addr, port)
		switch {
		case !r.banned[a].IsZero():
			banned = append(banned, a)
		case addr.Is4() == addrs[0].Is4():
			preferred = append(preferred, a)
		default:
			others = append(others, a)
		}
	}
	slices.SortFunc(banned, func(a, b netip.AddrPort) int { return r.banned[a].Compare(r.banned[b]) })
	first := r.turn % max(len(preferred), 1)
	r.turn++
	return slices.Concat(preferred[first:], preferred[:first], others, banned)
}

func (c *Cache) ban(name string, a netip.AddrPort) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record(name).banned[a] = time.Now().Add(banTime)
}

// dialHeadStart is the HeadStart of a TCP handshake, as in package net.
const dialHeadStart = 300 * time.Millisecond

// Dial connects to "host:port" or a unix socket as net.Dialer.DialContext does, but with the names of Default.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if network == "unix" {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	connector := Connector[net.Conn]{
		Open: func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		},
		Close:     func(c net.Conn) { c.Close() },
		HeadStart: dialHeadStart,
	}
	// Package http dials on goroutines of its own.
	return guard.Get(func() (net.Conn, error) { return connector.Connect(ctx, Default, host, port) })
}
