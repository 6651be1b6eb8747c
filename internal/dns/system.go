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

// System is the system's resolver. Unlike with net.DefaultResolver, a lookup never joins an earlier one, whose packet may be lost.
type System struct{}

// LookupNetIP implements Resolver. It says that a name does not exist only if each query of the lookup was answered.
//
// Package net queries each search domain and address family, and reports only one of the errors, for a short name that of the bare
// name. Its StrictErrors would overlook REFUSED, and would fail lookups that a later search domain answers.
func (System) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	sent := &queries{wasAnswered: map[string]bool{}}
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

// The header of a DNS message, and the response codes that are answers (RFC 1035, section 4.1.1).
const (
	headerSize           = 12
	codeOffset, codeMask = 3, 0x0f
	noError, nameError   = 0, 3
)

// queries are those of one lookup. Each goes to one name server after the other, until it is answered.
type queries struct {
	mu          sync.Mutex // guards wasAnswered
	wasAnswered map[string]bool
}

// note runs on a goroutine of package net.
func (q *queries) note(query string, wasAnswered bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	guard.Contain(func() { q.wasAnswered[query] = wasAnswered })
}

func (q *queries) hasUnanswered() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(q.wasAnswered)), false)
}

func (q *queries) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	watched := &exchange{Conn: conn, all: q}
	if packets, ok := conn.(net.PacketConn); ok {
		return udpExchange{watched, packets}, nil
	}
	return watched, nil
}

// exchange is the connection for one query to one name server.
type exchange struct {
	net.Conn
	all   *queries
	query string // without the header, whose ID differs each time
}

// Write implements net.Conn.
func (e *exchange) Write(message []byte) (int, error) {
	e.query = string(message[min(headerSize, len(message)):])
	e.all.note(e.query, false)
	return e.Conn.Write(message)
}

// Read implements net.Conn. Over TCP, package net reads the length of a message on its own.
func (e *exchange) Read(message []byte) (int, error) {
	n, err := e.Conn.Read(message)
	if n >= headerSize {
		code := message[codeOffset] & codeMask
		e.all.note(e.query, code == noError || code == nameError)
	}
	return n, err
}

// udpExchange is a net.PacketConn, which is how package net tells UDP from TCP.
type udpExchange struct {
	*exchange
	packetMethods
}

type packetMethods interface {
	ReadFrom([]byte) (int, net.Addr, error)
	WriteTo([]byte, net.Addr) (int, error)
}
