package catalogs

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"fencepost/internal/sideconn"
	"fencepost/internal/wire"
)

// borrowedConn is a net.Conn through which a reader uses a pool's connection. It ignores deadlines, because its reads end with ctx.
type borrowedConn struct {
	ctx        context.Context
	cancel     context.CancelCauseFunc
	send       func(message any)
	deliveries <-chan delivery

	// readMu is held during a Read. The poolBorrower must never have two requestBytes outstanding, because the second delivery would block
	// its event loop.
	readMu sync.Mutex
	unread []byte
}

// newBorrowedConn returns a connection for Fencepost's own queries, which run on a backend that a poolBorrower has borrowed from a pool.
// The connection sends no cancel and no Terminate, because the session belongs to the pool.
func newBorrowedConn(ctx context.Context, send func(message any), deliveries <-chan delivery) (*sideconn.Conn, error) {
	c := &borrowedConn{send: send, deliveries: deliveries}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	noCancel := func(context.Context) (net.Conn, error) { return nil, errors.ErrUnsupported }
	return sideconn.Adopt(sideconn.LoggedInSocket{Socket: c, DialForCancel: noCancel})
}

// Write must be given one whole message. It forwards a Query, and drops any other message.
func (c *borrowedConn) Write(message []byte) (int, error) {
	if message[0] == wire.MsgQuery {
		c.send(sendQuery(bytes.Clone(message)))
	}
	return len(message), nil
}

func (c *borrowedConn) Read(p []byte) (int, error) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	if len(c.unread) == 0 && c.ctx.Err() == nil {
		c.send(requestBytes{})
		select {
		case d, isRunning := <-c.deliveries:
			if !isRunning {
				d.err = errBorrowerStopped
			}
			c.unread = d.bytes
			if d.err != nil {
				c.cancel(d.err)
			}
		case <-c.ctx.Done():
		}
	}
	if c.ctx.Err() != nil {
		return 0, context.Cause(c.ctx)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *borrowedConn) Close() error {
	c.cancel(net.ErrClosed)
	c.send(returnBackend{})
	return nil
}

func (*borrowedConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (*borrowedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (*borrowedConn) SetDeadline(time.Time) error      { return nil }
func (*borrowedConn) SetReadDeadline(time.Time) error  { return nil }
func (*borrowedConn) SetWriteDeadline(time.Time) error { return nil }
