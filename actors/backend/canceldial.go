package backend

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"

	"fencepost/internal/dns"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
)

// errCancelUnanswered says that the server did not close a cancel connection in time.
var errCancelUnanswered = errors.New("the server did not answer the cancel request in time")

// Cancel sends a CancelRequest to the server behind a backend.
func (ServerDialer) Cancel(to CancelTarget, key wire.CancelKey, limit time.Duration) CancelResult {
	return SendCancel(to, key, limit)
}

// SendCancel sends a CancelRequest to an address, and waits until the other side closes the connection, which shows that the request has
// been processed. It blocks for at most limit.
func SendCancel(to CancelTarget, key wire.CancelKey, limit time.Duration) CancelResult {
	end := time.Now().Add(limit)
	ctx, stop := context.WithDeadline(context.Background(), end)
	defer stop()
	c, err := to.dial(ctx)
	if err != nil {
		return CancelResult{Err: err}
	}
	defer c.Close()
	if err := c.SetDeadline(end); err != nil {
		return CancelResult{Err: err}
	}
	if n, err := c.Write(wire.AppendCancelRequest(nil, key)); err != nil {
		if tlsconf.Secured(c) { // A TLS alert may have come before the reset and explain it, for example with a missing certificate.
			if _, why := c.Read(make([]byte, 1)); tlsconf.ReasonOf(why) == tlsconf.Alert {
				err = why
			}
		}
		return CancelResult{Sent: n > 0, Timeout: isTimeout(err), Err: err}
	}
	// PostgreSQL sends no reply, and closes the connection cleanly after it has read the whole packet. Any other ending, including a reset,
	// may come from a proxy that still has the packet.
	switch _, err := io.Copy(io.Discard, c); {
	case err == nil:
		return CancelResult{Sent: true}
	case isTimeout(err):
		return CancelResult{Sent: true, Timeout: true, Err: errCancelUnanswered}
	default:
		return CancelResult{Sent: true, Err: err}
	}
}

// dial opens a connection for a CancelRequest.
func (to CancelTarget) dial(ctx context.Context) (net.Conn, error) {
	raw, err := dns.Dial(ctx, to.Addr.Network(), to.Addr.String())
	if err != nil {
		return nil, err
	}
	secured, err := to.TLS.Secure(ctx, raw, to.Name, cmp.Or(to.Mode, tlsconf.Require))
	if err != nil {
		raw.Close()
	}
	return secured, err
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// cancelAddr returns the address to which cancels for nc must go. It is the address of the connected server, even if the host name now
// resolves to another one.
func cancelAddr(nc net.Conn) net.Addr {
	a := nc.RemoteAddr()
	if u, ok := a.(*net.UnixAddr); ok && u.Name != "" {
		return u
	}
	return a
}

// hostPort returns the IP address and port of a, or the zero value if a is not a TCP address.
func hostPort(a net.Addr) netip.AddrPort {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort()
	}
	return netip.AddrPort{}
}
