package dns

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"

	"fencepost/internal/guard"
)

// SystemResolver is the system's resolver. Unlike net.DefaultResolver, it never merges a lookup with an earlier one that is still running,
// because the earlier lookup's packet may have been lost.
type SystemResolver struct{}

// LookupNetIP implements Resolver. It reports that a name does not exist only if every DNS query of the lookup was answered.
//
// Package net sends a query for each search domain and address family, but reports only one of their errors. For a short name, it reports
// the error for the name without a search domain. Its StrictErrors option would overlook REFUSED, and would fail lookups that a later
// search domain answers.
func (SystemResolver) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	sent := &queryTracker{wasAnswered: map[string]bool{}}
	addrs, err := (&net.Resolver{Dial: sent.dial}).LookupNetIP(ctx, network, host)
	if isNotFound(err) && sent.hasUnanswered() {
		return nil, &net.DNSError{Name: host, Err: "no address found, and the name servers failed on a part of the search", IsTemporary: true}
	}
	return addrs, err
}

func isNotFound(err error) bool {
	failure, ok := errors.AsType[*net.DNSError](err)
	return ok && failure.IsNotFound
}

// The layout of a DNS message's header, and the response codes that count as answers (RFC 1035, section 4.1.1).
const (
	headerSize           = 12
	codeOffset, codeMask = 3, 0x0f
	noError, nameError   = 0, 3
)

// queryTracker records which DNS queries of one lookup were answered. Package net sends each query to one name server after another, until
// the query is answered.
type queryTracker struct {
	mu          sync.Mutex // guards wasAnswered
	wasAnswered map[string]bool
}

// setAnswered records whether a DNS query was answered. It runs on a goroutine of package net.
func (q *queryTracker) setAnswered(query string, wasAnswered bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	guard.LogPanicAndContinue(func() { q.wasAnswered[query] = wasAnswered })
}

func (q *queryTracker) hasUnanswered() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(q.wasAnswered)), false)
}

func (q *queryTracker) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	watched := &trackedConn{Conn: conn, tracker: q}
	if packets, ok := conn.(net.PacketConn); ok {
		return trackedUDPConn{watched, packets}, nil
	}
	return watched, nil
}

// trackedConn is the connection for one query to one name server.
type trackedConn struct {
	net.Conn
	tracker *queryTracker
	query   string // the DNS message without its header, whose ID differs for each attempt
}

// Write implements net.Conn.
func (e *trackedConn) Write(message []byte) (int, error) {
	e.query = string(message[min(headerSize, len(message)):])
	e.tracker.setAnswered(e.query, false)
	return e.Conn.Write(message)
}

// Read implements net.Conn. Over TCP, package net reads the length prefix of a message separately, and that read is too short to be taken
// for a header.
func (e *trackedConn) Read(message []byte) (int, error) {
	n, err := e.Conn.Read(message)
	if n >= headerSize {
		code := message[codeOffset] & codeMask
		e.tracker.setAnswered(e.query, code == noError || code == nameError)
	}
	return n, err
}

// trackedUDPConn is a trackedConn that also implements net.PacketConn. Package net tests for that interface to distinguish UDP from TCP.
type trackedUDPConn struct {
	*trackedConn
	packetMethods
}

type packetMethods interface {
	ReadFrom([]byte) (int, net.Addr, error)
	WriteTo([]byte, net.Addr) (int, error)
}
