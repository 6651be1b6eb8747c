//go:build linux

package troubles

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync/atomic"
)

// hostName is the server's name in DNS.
const hostName = "db.test"

// ip returns the nth loopback address that belongs to this run.
func (r *run) ip(n byte) netip.Addr {
	return netip.AddrFrom4([4]byte{127, byte(r.port >> 8), byte(r.port), n})
}

// nameServer gives the same addresses for every name.
type nameServer struct {
	ip      netip.Addr
	answer  atomic.Pointer[dnsAnswer] // nil: it is silent
	queries atomic.Int64
}

type dnsAnswer struct {
	code      byte
	addresses []netip.Addr
}

// Response codes of DNS (RFC 1035, section 4.1.1).
const (
	serverFailure = 2
	noSuchName    = 3
)

func (s *nameServer) answers(addresses ...netip.Addr) {
	s.answer.Store(&dnsAnswer{addresses: addresses})
}

func (s *nameServer) failsWith(code byte) { s.answer.Store(&dnsAnswer{code: code}) }

// nameServers has the pooler reach its server by name, through so many name servers. They are silent at first.
func (r *run) nameServers(count byte) []*nameServer {
	var all []*nameServer
	var conf string
	for n := range count {
		s := &nameServer{ip: r.ip(200 + n)}
		socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(s.ip, 53)))
		r.must(err)
		r.t.Cleanup(func() { socket.Close() })
		go s.serve(socket)
		all = append(all, s)
		conf += fmt.Sprintf("nameserver %s\n", s.ip)
	}
	r.write("resolv.conf", conf)
	r.write("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n")
	r.ownMounts()
	r.before("mount --bind resolv.conf /etc/resolv.conf")
	r.before("mount --bind nsswitch.conf /etc/nsswitch.conf")
	r.settings.server = net.JoinHostPort(hostName, strconv.Itoa(postgresPort))
	return all
}

// serve ends when the socket is closed.
func (s *nameServer) serve(socket *net.UDPConn) {
	query := make([]byte, 1500)
	for {
		n, from, err := socket.ReadFromUDP(query)
		if err != nil {
			return
		}
		answer := s.answer.Load()
		s.queries.Add(1)
		if answer != nil {
			_, _ = socket.WriteToUDP(answer.to(query[:n]), from) // as on a network, it may get lost
		}
	}
}

// to builds the response to a query. Only a query for IPv4 addresses gets records.
func (a *dnsAnswer) to(query []byte) []byte {
	const headerSize, typeA = 12, 1
	afterName := headerSize + bytes.IndexByte(query[headerSize:], 0) + 1
	addresses := a.addresses
	if binary.BigEndian.Uint16(query[afterName:]) != typeA {
		addresses = nil
	}
	response := []byte{query[0], query[1], 0x85, 0x80 | a.code, 0, 1, 0, byte(len(addresses)), 0, 0, 0, 0}
	response = append(response, query[headerSize:afterName+4]...)
	for _, ip := range addresses {
		// The record points to the question's name, and has the type A, the class IN, a TTL of 1 s and 4 bytes.
		response = append(response, 0xc0, headerSize, 0, typeA, 0, 1, 0, 0, 0, 1, 0, 4)
		response = append(response, ip.AsSlice()...)
	}
	return response
}
