//go:build linux

package troubles

import (
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"fencepost/soak/rig/relay"
)

// postgresPort is the server's port at all addresses of its name.
const postgresPort = 5432

// route makes an address lead to the server.
func (r *run) route(ip netip.Addr) *relay.Relay {
	way := relay.At(netip.AddrPortFrom(ip, postgresPort).String(), r.server.Addr())
	r.t.Cleanup(way.Close)
	r.witness("the relay listens", way.Listens)
	return way
}

// nat forgets a connection that was quiet for too long, and tells neither end. It answers the pooler's next packet with a reset.
type nat struct {
	memory time.Duration
	server string
	resets atomic.Int64
}

// behindNAT puts a NAT between the pooler and its server.
func (r *run) behindNAT(memory time.Duration) *nat {
	n := &nat{memory: memory, server: r.server.Addr()}
	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.ip(1), postgresPort)))
	r.must(err)
	r.t.Cleanup(func() { listener.Close() })
	r.settings.server = listener.Addr().String()
	go func() { // ends with the listener
		for {
			pooler, err := listener.AcceptTCP()
			if err != nil {
				return
			}
			go n.carry(pooler)
		}
	}()
	return n
}

// carry ends with the pooler's connection.
func (n *nat) carry(pooler *net.TCPConn) {
	defer pooler.Close()
	server, err := net.Dial("tcp", n.server)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(pooler, server)
		pooler.Close()
	}()
	packet := make([]byte, 16<<10)
	for {
		quietSince := time.Now()
		size, err := pooler.Read(packet)
		if err != nil {
			return
		}
		if time.Since(quietSince) > n.memory {
			n.resets.Add(1)
			_ = pooler.SetLinger(0) // makes Close send a reset
			pooler.Close()
			return
		}
		if _, err := server.Write(packet[:size]); err != nil {
			return
		}
	}
}
