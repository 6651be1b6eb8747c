package catalogs

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"fencepost/internal/side"
	"fencepost/internal/wire"
)

// borrowed is the reader's end of a pool's connection, as a net.Conn. It has no deadlines, because its reads end with ctx.
type borrowed struct {
	ctx        context.Context
	end        context.CancelCauseFunc
	send       func(message any)
	deliveries <-chan delivery

	// reading is held during a Read. The borrower must not be asked for bytes twice at once, because it would block its event loop.
	reading sync.Mutex
	unread  []byte
}

// newBorrowed returns a side connection that runs its queries through a borrower. It sends no cancel and no Terminate, because the
// session belongs to the pool.
func newBorrowed(ctx context.Context, send func(message any), deliveries <-chan delivery) (*side.Conn, error) {
	c := &borrowed{send: send, deliveries: deliveries}
	c.ctx, c.end = context.WithCancelCause(ctx)
	noCancel := func(context.Context) (net.Conn, error) { return nil, errors.ErrUnsupported }
	return side.Adopt(side.Session{Socket: c, DialForCancel: noCancel})
}

// Write takes one whole message.
func (c *borrowed) Write(message []byte) (int, error) {
	if message[0] == wire.MsgQuery {
		c.send(sendQuery(bytes.Clone(message)))
	}
	return len(message), nil
}

func (c *borrowed) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	if len(c.unread) == 0 && c.ctx.Err() == nil {
		c.send(wantBytes{})
		select {
		case d := <-c.deliveries:
			c.unread = d.bytes
			if d.err != nil {
				c.end(d.err)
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

func (c *borrowed) Close() error {
	c.end(net.ErrClosed)
	c.send(giveBack{})
	return nil
}

func (*borrowed) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (*borrowed) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (*borrowed) SetDeadline(time.Time) error      { return nil }
func (*borrowed) SetReadDeadline(time.Time) error  { return nil }
func (*borrowed) SetWriteDeadline(time.Time) error { return nil }
