package e2e

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
)

// NameServer gives the same answer for every name in the domain "test". Other names do not exist.
type NameServer struct {
	answer atomic.Pointer[dnsAnswer] // nil: it is silent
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
func (s *NameServer) Answers(ips ...string) { s.answer.Store(&dnsAnswer{ips: ips}) }

// Fails makes the server answer with a response code.
func (s *NameServer) Fails(code byte) { s.answer.Store(&dnsAnswer{code: code}) }

// FallsSilent makes the server drop all queries.
func (s *NameServer) FallsSilent() { s.answer.Store(nil) }

// NameServers starts name servers on loopback addresses, for the processes that start afterwards. They are silent at first, and each
// silent one costs a lookup 3 s. Only root may listen at their port.
func (z *Zone) NameServers(count int, search ...string) (all []*NameServer) {
	z.t.Helper()
	if os.Geteuid() != 0 {
		z.t.Skip("a name server needs root")
	}
	port := Atoi(z.t, z.Port) // No other test has this port, so none has these addresses.
	conf := "options timeout:3 attempts:1\n"
	if len(search) > 0 {
		conf += "search " + strings.Join(search, " ") + "\n"
	}
	for i := range count {
		ip := fmt.Sprintf("127.%d.%d.%d", port>>8, port&0xff, 53+i)
		socket, err := net.ListenPacket("udp", ip+":53")
		Must(z.t, err)
		z.t.Cleanup(func() { socket.Close() })
		all = append(all, &NameServer{})
		go all[i].serve(socket)
		conf += "nameserver " + ip + "\n"
	}
	Must(z.t, os.WriteFile(filepath.Join(z.dir, "resolv.conf"), []byte(conf), 0o644))
	Must(z.t, os.WriteFile(filepath.Join(z.dir, "nsswitch.conf"), []byte("hosts: files dns\npasswd: files\ngroup: files\n"), 0o644))
	return all
}

// serve ends when the socket is closed.
func (s *NameServer) serve(socket net.PacketConn) {
	query := make([]byte, 1500)
	for {
		n, from, err := socket.ReadFrom(query)
		if err != nil {
			return
		}
		answer := s.answer.Load()
		if !bytes.Contains(query[:n], []byte("\x04test\x00")) {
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
