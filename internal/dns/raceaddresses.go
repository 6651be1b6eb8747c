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

// failedAddressPenalty is how long an address stays at the end of its name's dial order, once it has failed or was slow to connect.
const failedAddressPenalty = 15 * time.Second

// Connector makes one connection to a host, whose name may have several addresses.
type Connector[C any] struct {
	// Open connects to "ip:port", and must return when ctx ends at the latest. Calls may overlap. The end of ctx must not close a
	// connection that Open has returned.
	Open func(ctx context.Context, address string) (C, error)
	// Close closes a connection whose attempt succeeded too late to be used.
	Close func(C)
	// FallbackDelay is how long an attempt runs alone. After this delay, the next address is tried in parallel. The delay is cut to half of
	// the time that remains until the context's deadline.
	FallbackDelay time.Duration
	// IsFatalError reports whether an error concerns the caller and not the address, so that no other address is tried. It may be nil.
	IsFatalError func(error) bool
}

// attemptResult is the outcome of one call of Open.
type attemptResult[C any] struct {
	index int
	conn  C
	err   error
}

// Connect tries the addresses of host, and returns the first connection that succeeds. host is a name or an IP address. Successive calls
// rotate the address that is tried first. Connect returns when ctx ends at the latest.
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
	order := c.dialOrder(host, addrs, uint16(number))
	addresses := make([]string, len(order))
	for i, a := range order {
		addresses[i] = a.String()
	}
	return k.race(ctx, addresses, func(index int) { c.deprioritize(host, order[index]) })
}

// ConnectToAny tries the addresses of several servers in order, and returns the first connection that succeeds. The addresses are passed to
// Open without being resolved. The list must not be empty. ConnectToAny returns when ctx ends at the latest.
func (k Connector[C]) ConnectToAny(ctx context.Context, addresses []string) (C, error) {
	return k.race(ctx, addresses, func(int) {})
}

// race tries addrs in order, and returns the first connection that succeeds. The next attempt starts when the latest one fails or exceeds
// FallbackDelay. A late attempt keeps running, because its server may only be slow. The callback gets the index of each address that fails
// or is late. A fatal error (see IsFatalError) or the cancellation of ctx ends the race instead, and does not count against the address.
func (k Connector[C]) race(ctx context.Context, addrs []string, deprioritize func(index int)) (none C, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if end, ok := ctx.Deadline(); ok {
		k.FallbackDelay = min(k.FallbackDelay, time.Until(end)/2)
	}
	ended := make(chan attemptResult[C])
	returned := make(chan struct{})
	defer close(returned)

	var failures error
	var inHeadStart <-chan time.Time // fires when the latest attempt becomes late; nil once it has failed or is late
	for begun, running := 0, 0; ; {
		hasTime := begun == 0 || ctx.Err() == nil
		if inHeadStart == nil && begun < len(addrs) && hasTime {
			k.startAttempt(ctx, begun, addrs[begun], ended, returned)
			inHeadStart = time.After(k.FallbackDelay)
			begun++
			running++
		}
		if running == 0 {
			return none, failures
		}
		select {
		case <-inHeadStart:
			inHeadStart = nil
			deprioritize(begun - 1)
		case a := <-ended:
			isDenied := a.err != nil && k.IsFatalError != nil && k.IsFatalError(a.err)
			if a.err == nil || isDenied || errors.Is(ctx.Err(), context.Canceled) {
				return a.conn, a.err
			}
			running--
			failures = errors.Join(failures, a.err)
			deprioritize(a.index)
			if a.index == begun-1 {
				inHeadStart = nil
			}
		}
	}
}

// startAttempt calls Open on a new goroutine, which ends with ctx, and sends the result on the channel ended. If the channel returned is
// closed first, nobody wants the result, and a successful connection is closed.
func (k Connector[C]) startAttempt(ctx context.Context, index int, addr string, ended chan<- attemptResult[C], returned <-chan struct{}) {
	report := func(conn C, err error) {
		select {
		case ended <- attemptResult[C]{index, conn, err}:
		case <-returned:
			if err == nil {
				k.Close(conn)
			}
		}
	}
	var none C
	guard.Go(func(p *guard.Panic) { report(none, p) }, func() { report(k.Open(ctx, addr)) })
}

// dialOrder returns the addresses in the order in which the next connection tries them. Only the addresses of the resolver's preferred IP
// family are rotated, because the other family mostly leads to the same servers. Addresses that recently failed or were late come last.
func (c *Cache) dialOrder(name string, addrs []netip.Addr, port uint16) []netip.AddrPort {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.entryFor(name)
	maps.DeleteFunc(r.deprioritizedUntil, func(_ netip.AddrPort, until time.Time) bool { return time.Now().After(until) })

	var preferred, others, banned []netip.AddrPort
	for _, addr := range slices.Compact(slices.SortedFunc(slices.Values(addrs), netip.Addr.Compare)) {
		a := netip.AddrPortFrom(addr, port)
		switch {
		case !r.deprioritizedUntil[a].IsZero():
			banned = append(banned, a)
		case addr.Is4() == addrs[0].Is4():
			preferred = append(preferred, a)
		default:
			others = append(others, a)
		}
	}
	slices.SortFunc(banned, func(a, b netip.AddrPort) int { return r.deprioritizedUntil[a].Compare(r.deprioritizedUntil[b]) })
	first := r.roundRobinCounter % max(len(preferred), 1)
	r.roundRobinCounter++
	return slices.Concat(preferred[first:], preferred[:first], others, banned)
}

func (c *Cache) deprioritize(name string, a netip.AddrPort) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entryFor(name).deprioritizedUntil[a] = time.Now().Add(failedAddressPenalty)
}

// dialFallbackDelay is the FallbackDelay of a TCP handshake, as in package net.
const dialFallbackDelay = 300 * time.Millisecond

// Dial connects to "host:port" or a Unix socket like net.Dialer.DialContext, but resolves names through DefaultCache.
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
		Close:         func(c net.Conn) { c.Close() },
		FallbackDelay: dialFallbackDelay,
	}
	// Turn a panic into an error, because package http dials on its own goroutines, which package guard has not started.
	return guard.PanicToErrorWithResult(func() (net.Conn, error) { return connector.Connect(ctx, DefaultCache, host, port) })
}
