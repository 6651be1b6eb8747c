// Package fakedns is a name server whose answer a test can change.
package fakedns

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
)

// Server gives the same answer for every name.
type Server struct {
	answer  atomic.Pointer[dnsAnswer] // nil: it is silent
	queries atomic.Int64
	suffix  []byte // of the names that exist, as a query spells it
}

type dnsAnswer struct {
	code byte
	ips  []string
}

// Response codes of DNS (RFC 1035, section 4.1.1).
const (
	ServerFailure = 2
	NoSuchName    = 3
	QueryRefused  = 5
)

// Answers makes every name lead to these IPv4 addresses.
func (s *Server) Answers(ips ...string) { s.answer.Store(&dnsAnswer{ips: ips}) }

// Fails makes the server answer with a response code.
func (s *Server) Fails(code byte) { s.answer.Store(&dnsAnswer{code: code}) }

// FallsSilent makes the server drop all queries.
func (s *Server) FallsSilent() { s.answer.Store(nil) }

// Queries is how many it has got.
func (s *Server) Queries() int64 { return s.queries.Load() }

// Start listens at port 53 of a loopback address until the test ends, which needs root. The server is silent at first. With a top-level
// domain such as "test", names in other domains do not exist.
func Start(t testing.TB, ip, domain string) *Server {
	t.Helper()
	socket, err := net.ListenPacket("udp", ip+":53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	s := &Server{}
	if domain != "" {
		s.suffix = fmt.Appendf(nil, "%c%s\x00", len(domain), domain)
	}
	go s.serve(socket)
	return s
}

// serve ends when the socket is closed.
func (s *Server) serve(socket net.PacketConn) {
	query := make([]byte, 1500)
	for {
		n, from, err := socket.ReadFrom(query)
		if err != nil {
			return
		}
		answer := s.answer.Load()
		s.queries.Add(1)
		if !bytes.Contains(query[:n], s.suffix) {
			answer = &dnsAnswer{code: NoSuchName}
		}
		if answer != nil {
			_, _ = socket.WriteTo(answer.to(query[:n]), from) // As on a network, it may get lost.
		}
	}
}

// to builds the response to a query. Only a query for IPv4 addresses gets records.
func (a *dnsAnswer) to(query []byte) []byte {
	const headerSize, typeA = 12, 1
	afterName := headerSize + bytes.IndexByte(query[headerSize:], 0) + 1
	ips := a.ips
	if binary.BigEndian.Uint16(query[afterName:]) != typeA {
		ips = nil
	}
	response := []byte{query[0], query[1], 0x85, 0x80 | a.code, 0, 1, 0, byte(len(ips)), 0, 0, 0, 0}
	response = append(response, query[headerSize:afterName+4]...)
	for _, ip := range ips {
		// The record points to the question's name, and has the type A, the class IN, a TTL of 1 s and 4 bytes.
		response = append(response, 0xc0, headerSize, 0, typeA, 0, 1, 0, 0, 0, 1, 0, 4)
		response = append(response, netip.MustParseAddr(ip).AsSlice()...)
	}
	return response
}
