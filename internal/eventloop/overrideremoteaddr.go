package eventloop

import "net/netip"

// SetRemoteAddr replaces the RemoteAddr of a TCP connection with the address of the client for which a load balancer has connected. That
// address must be valid. It stays if the connection moves to another loop. The socket's own peer address is discarded, so the connection
// takes no more memory than a direct connection from that client.
func SetRemoteAddr(c *Conn, a netip.AddrPort) {
	if !a.Addr().Is4() || a.Port() == 0 {
		c.port = 0
		c.more().remote = a
		return
	}
	c.ip = a.Addr().As4()
	c.port = a.Port()
	if r := c.rare; r != nil && r.limit == nil && r.err == nil && r.unread == nil && r.stashedBytes == 0 && !r.spent {
		c.rare = nil
	}
}
