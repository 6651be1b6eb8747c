// Package raw is a PostgreSQL client for tests that sends exactly what it is told to, writes down what comes back, and
// leaves as it is told to: politely, by closing, by a reset, by closing one direction only, in the middle of a message.
//
// Open logs in with pgconn and takes the connection over from there, so that SCRAM is pgx's and all that follows is ours.
// A test of the login itself begins with Wrap and sends the startup packet on its own.
package raw

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
)

// Login says where and as whom to log in.
type Login struct {
	Addr     string // host:port
	User     string
	Password string
	Database string
	Params   map[string]string // startup parameters
	Protocol string            // highest version to ask for: "3.0" or "3.2"; "" is 3.0
	// ReceiveBuffer is the size asked for the socket's receive buffer, for a client that takes slowly; 0 is the system's.
	ReceiveBuffer int
}

// Config is the driver's configuration of a login over m's connections. Nothing of the environment gets into it.
func (l Login) Config(m *Meter) (*pgx.ConnConfig, error) {
	cfg, err := pgx.ParseConfig("postgres://x:x@" + l.Addr + "/x?sslmode=disable")
	if err != nil {
		return nil, err
	}
	cfg.User, cfg.Password, cfg.Database = l.User, l.Password, l.Database
	cfg.RuntimeParams, cfg.ConnectTimeout = maps.Clone(l.Params), dialLimit
	cfg.MaxProtocolVersion = cmp.Or(l.Protocol, "3.0")
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := m.Dial(ctx, network, addr)
		if err == nil && l.ReceiveBuffer > 0 {
			err = nc.(*metered).SetReadBuffer(l.ReceiveBuffer)
		}
		return nc, err
	}
	return cfg, nil
}

// Conn is a session. It is for one goroutine; only Close, Reset and Cancel may be called from others.
type Conn struct {
	PID    uint32            // the key for cancel requests
	Secret []byte            // its other half
	Params map[string]string // the last ParameterStatus of each name
	Status byte              // of the last ReadyForQuery: 'I', 'T' or 'E'
	// Notified, if set, is told of every NotificationResponse.
	Notified func(channel, payload string)
	// Reported, if set, is told of every ParameterStatus.
	Reported func(name, value string)

	// Socket is the connection, and In buffers what is read from it. They are for bytes that are not messages, such as the
	// answer to an SSLRequest. A caller that starts TLS replaces both.
	Socket net.Conn
	In     *bufio.Reader

	addr    string
	m       *Meter
	decoder *pgproto3.Frontend
	partial []byte  // the part of a message that has arrived so far
	last    Message // the last complete message
}

// Wrap makes a Conn of an open connection and sends nothing. The Conn is not metered, so Pace has no effect on it.
func Wrap(nc net.Conn) *Conn {
	c := &Conn{Params: map[string]string{}, Socket: nc, addr: nc.RemoteAddr().String(), m: new(Meter)}
	c.readFrom(nc, nc)
	return c
}

// readFrom makes r the source of all messages, and returns their decoder. Only pgconn's login writes through the decoder.
func (c *Conn) readFrom(r io.Reader, w io.Writer) *pgproto3.Frontend {
	c.In = bufio.NewReader(r)
	c.decoder = pgproto3.NewFrontend(&singleMessages{conn: c}, w)
	return c.decoder
}

// Open connects and logs in. A refusal is a *pgconn.PgError in the error's chain.
func Open(ctx context.Context, l Login, m *Meter) (_ *Conn, err error) {
	defer try.Catch(&err)
	ctx, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	c := &Conn{Params: map[string]string{}, addr: l.Addr, m: m}
	cfg := try.Get(l.Config(m))
	cfg.BuildFrontend = c.readFrom
	loggedIn := try.Get(pgconn.ConnectConfig(ctx, &cfg.Config))
	c.Socket = try.Get(loggedIn.Hijack()).Conn
	return c, nil
}

// Encode returns the bytes of the messages, one after the other.
func Encode(msgs ...pgproto3.FrontendMessage) (b []byte, err error) {
	for _, m := range msgs {
		if b, err = m.Encode(b); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// Send writes messages in one go. It blocks until they are with the kernel or until is over.
func (c *Conn) Send(until time.Time, msgs ...pgproto3.FrontendMessage) error {
	return c.SendPart(until, 0, msgs...)
}

// Ask sends one request and collects its answer, within limit.
func (c *Conn) Ask(limit time.Duration, msgs ...pgproto3.FrontendMessage) (*Reply, error) {
	until := time.Now().Add(limit)
	if err := c.Send(until, msgs...); err != nil {
		return nil, err
	}
	return c.Collect(until, 1, nil)
}

// SendPart writes the messages without their last cut bytes.
func (c *Conn) SendPart(until time.Time, cut int, msgs ...pgproto3.FrontendMessage) error {
	b, err := Encode(msgs...)
	if err != nil {
		return err
	}
	return c.Write(until, b[:max(len(b)-cut, 0)])
}

// Write writes bytes as they are.
func (c *Conn) Write(until time.Time, b []byte) error {
	if err := c.Socket.SetWriteDeadline(until); err != nil {
		return err
	}
	_, err := c.Socket.Write(b)
	return err
}

// LocalAddr is the client's end of the connection.
func (c *Conn) LocalAddr() string { return c.Socket.LocalAddr().String() }

// Pace has the connection read no more than so many bytes a second from now on; 0 is no limit.
func (c *Conn) Pace(bytesPerSecond int) {
	if socket, ok := c.Socket.(*metered); ok {
		socket.pace.Store(int64(bytesPerSecond))
	}
}

// Close closes the socket without a word (the peer sees the end of the stream, or a reset if there was unread input).
func (c *Conn) Close() { c.Socket.Close() }

// Reset closes the socket so that the peer gets a reset.
func (c *Conn) Reset() {
	c.Socket.(tcpSocket).SetLinger(0) //nolint:errcheck // a socket that is gone needs no reset
	c.Socket.Close()
}

// tcpSocket is what Reset and CloseWrite need of Socket. A TLS connection does not have it.
type tcpSocket interface {
	SetLinger(seconds int) error
	CloseWrite() error
}

// Terminate says goodbye and closes.
func (c *Conn) Terminate() {
	c.Send(time.Now().Add(time.Second), &pgproto3.Terminate{}) //nolint:errcheck // leaving anyway
	c.Socket.Close()
}

// CloseWrite ends the sending direction only.
func (c *Conn) CloseWrite() error { return c.Socket.(tcpSocket).CloseWrite() }

// Cancel is Meter.Cancel at the session's address. It accepts a reset in place of the close.
func (c *Conn) Cancel(ctx context.Context, pid uint32, secret []byte) error {
	err := c.m.Cancel(ctx, c.addr, pid, secret)
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "read" && !e.Timeout() {
		return nil
	}
	return err
}

// Cancel sends a CancelRequest and waits, until ctx's deadline, for the peer's close: then the request has been dealt with.
func (m *Meter) Cancel(ctx context.Context, addr string, pid uint32, secret []byte) (err error) {
	defer try.Catch(&err)
	nc := try.Get(m.DialUncounted(ctx, "tcp", addr))
	defer nc.Close()
	try.Get(nc.Write(try.Get((&pgproto3.CancelRequest{ProcessID: pid, SecretKey: secret}).Encode(nil))))
	until, _ := ctx.Deadline()
	return AwaitClose(nc, until)
}

// AwaitClose waits for the orderly end of a cancel request's connection. An answer is an error.
func AwaitClose(nc net.Conn, until time.Time) error {
	if err := nc.SetReadDeadline(until); err != nil {
		return err
	}
	b, err := io.ReadAll(io.LimitReader(nc, 1))
	if len(b) > 0 {
		return fmt.Errorf("a cancel request was answered with %q", b)
	}
	return err
}
