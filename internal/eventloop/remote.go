package eventloop

import "net/netip"

// SetRemoteAddr makes a, which is valid, the RemoteAddr of a TCP connection from now on, also on other loops: that of the client for
// which a load balancer has connected. The socket's own peer is forgotten, so the connection is as large as a direct one from a.
func SetRemoteAddr(c *Conn, a netip.AddrPort) {
	if !a.Addr().Is4() || a.Port() == 0 {
		c.port, c.more().remote = 0, a
		return
	}
	c.ip, c.port = a.Addr().As4(), a.Port()
	if r := c.rare; r != nil && r.limit == nil && r.err == nil && r.unread == nil && !r.spent {
		c.rare = nil
	}
}
