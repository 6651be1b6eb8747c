//go:build linux

package troubles

import (
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"fencepost/soak/rig/relay"
	"fencepost/test/kit/tcpproxy"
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

// behindNAT puts a NAT between the pooler and its server. It forgets a connection that was quiet for longer than memory, and answers
// the pooler's next packet with a reset. It returns the count of those.
func (r *run) behindNAT(memory time.Duration) *atomic.Int64 {
	var resets atomic.Int64
	addr := netip.AddrPortFrom(r.ip(1), postgresPort).String()
	r.settings.server = tcpproxy.Listen(r.t, addr, tcpproxy.To(r.server.Addr(), func(pooler, server net.Conn) {
		quietSince := time.Now()
		tcpproxy.NAT(pooler, server, true, func() bool {
			if time.Since(quietSince) > memory {
				resets.Add(1)
				return true
			}
			quietSince = time.Now()
			return false
		})
	}))
	return &resets
}
