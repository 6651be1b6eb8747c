package eventloop

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"
)

type flags uint16

const (
	readable flags = 1 << iota // the socket may have bytes
	hungUp                     // the peer closed or the socket failed; there may be bytes before the end
	ended                      // the end was read, or the socket failed: OnClosed is due
	reported                   // OnClosed was called
	failed                     // a write failed: err is set, nothing is written any more
	paused                     // by the handler
	again                      // stashed bytes are to be delivered once more
	drained                    // OnDrained is due
	flushing                   // CloseFlushed: no callbacks any more
	held                       // nothing is sent until Hold(false)
	closed
	inReady    // on the loop's ready list
	inMasked   // on the loop's list of connections of suspended actors
	passed     // between two handlers, see Pass
	local      // a Unix socket
	watchesOut // the poller reports when it can be written to
)

// Conn is a non-blocking connection on a loop. All methods must be called on the loop. There is one per session, so its size counts;
// buffers belong to it only while it holds bytes.
type Conn struct {
	loop   *loop
	h      Handler
	mb     *Mailbox
	stream *stream // nil when fd is read and written directly
	tls    *sealed // nil: plain
	fd     int32
	gen    uint32 // tells apart connections that had the same fd; also the stable name in a seeded run
	pos    int32  // in loop.conns
	state  flags
	port   uint16    // the peer's, with ip; 0: see rare
	stash  []byte    // bytes kept by the handler; in loop.cur during its turn, else in a buffer of its own, from its start
	out    *outgoing // nil when there is nothing to write
	ip     [4]byte
	rare   *rare // nil until needed
}

// rare are the fields that most connections never use.
type rare struct {
	limit        *Timer // of CloseFlushed
	err          error
	unread       []byte         // read ahead by an earlier batch
	remote       netip.AddrPort // unless it is IPv4
	stashedBytes int            // see updateStashAccounting
	spent        bool           // see StashRemainingInput
}

func (c *Conn) more() *rare {
	if c.rare == nil {
		c.rare = new(rare)
	}
	return c.rare
}

// err is why the connection failed, as far as that is known.
func (c *Conn) err() error {
	if c.rare == nil {
		return nil
	}
	return c.rare.err
}

var (
	errStopped   = errors.New("eventloop: the loop has stopped")
	errDetached  = errors.New("eventloop: the socket was adopted or closed before")
	errForeign   = errors.New("eventloop: the socket is not of this kind of loop")
	errWrongLoop = errors.New("eventloop: the mailbox belongs to another loop")
)

// Adopt registers a socket.
func (l *loop) Adopt(s Socket, h Handler, mb *Mailbox) (*Conn, error) {
	k, ok := s.(*socket)
	if !ok {
		s.Close()
		return nil, errForeign
	}
	if mb != nil && mb.loop != l {
		k.Close()
		return nil, errWrongLoop
	}
	if k.taken {
		return nil, errDetached
	}
	if c := k.passed; c != nil {
		if c.loop != l {
			return nil, errWrongLoop
		}
		k.taken = true
		c.h, c.mb, c.state = h, mb, c.state&^passed
		if c.due() {
			l.wantTurn(c)
		}
		return c, nil
	}
	l.gen++
	c := &Conn{
		loop: l, h: h, mb: mb, stream: k.stream, fd: k.fd, gen: l.gen, pos: int32(len(l.conns)), tls: k.tls,
	}
	if k.unix {
		c.state |= local
	} else if k.remote.IsValid() {
		SetRemoteAddr(c, k.remote)
	}
	if err := l.poll.add(c); err != nil {
		k.Close()
		return nil, fmt.Errorf("watch socket: %w", err)
	}
	k.taken = true
	l.conns = append(l.conns, c)
	l.count.Conns++
	if k.unread != nil {
		c.more().unread = k.unread
		c.state |= readable
		l.wantTurn(c)
	}
	if c.tls != nil {
		l.count.Sealed++
		c.tls.moved(c)
	}
	return c, nil
}

// HandOver gives a connection to another actor of its loop, as it stands: with what is stashed and queued, and paused if it was. It may be
// called from a callback of the connection.
func HandOver(c *Conn, h Handler, mb *Mailbox) {
	c.h, c.mb = h, mb
}

func (c *Conn) has(f flags) bool { return c.state&f != 0 }

// RemoteAddr is the peer's address.
func (c *Conn) RemoteAddr() netip.AddrPort {
	switch {
	case c.port != 0:
		return netip.AddrPortFrom(netip.AddrFrom4(c.ip), c.port)
	case c.rare != nil:
		return c.rare.remote
	}
	return netip.AddrPort{}
}

// LocalAddr is our address, asked of the socket each time.
func (c *Conn) LocalAddr() netip.AddrPort { return localAddr(c.fd, c.stream) }

// IsUnix reports whether it is a unix-domain socket.
func (c *Conn) IsUnix() bool { return c.has(local) }

// Stash keeps b, which must be the tail of the slice handed to the running OnData. The next OnData starts with it.
// Until the end of the turn, and at any time with a tail of Stashed, it shortens what is stashed. An empty b is Unstash.
func (c *Conn) Stash(b []byte) {
	l := c.loop
	switch {
	case len(b) == 0:
		c.Unstash()
	case c.has(closed):
	case l.active == c && tailOf(b, l.cur):
		c.stash = b
	case l.active != c && tailOf(b, c.stash):
		c.stash = c.stash[:copy(c.stash, b)]
	default: // not what the contract asks for: a copy is right whatever it is
		kept := append(l.pool.get(len(b)), b...)
		c.Unstash()
		c.stash = kept
		c.updateStashAccounting()
	}
}

// tailOf reports whether b, which is not empty, ends where whole ends.
func tailOf(b, whole []byte) bool {
	return len(b) <= len(whole) && &b[len(b)-1] == &whole[len(whole)-1]
}

// Stashed returns the bytes kept by Stash, nil if none. Valid until the next Stash, Unstash or Close on this connection.
func (c *Conn) Stashed() []byte { return c.stash }

// Unstash forgets the stashed bytes: the caller has used them.
func (c *Conn) Unstash() {
	l := c.loop
	if c.stash != nil && !(l.active == c && tailOf(c.stash, l.cur)) {
		l.pool.put(c.stash)
	}
	c.stash = nil
	c.updateStashAccounting()
}

// settle ends a delivery: what is still stashed of the bytes in the shared buffer gets a buffer of the connection's own.
func (l *loop) settle(c *Conn) {
	cur, own := l.cur, l.own
	l.cur, l.own = nil, nil
	l.isFlowing = c.stash == nil
	if l.isFlowing && own == nil && c.rare == nil {
		return
	}
	switch {
	case cur == nil:
	case c.stash == nil || !tailOf(c.stash, cur): // the handler kept none of these bytes
		if own != nil {
			l.pool.put(own)
		}
	case own != nil: // moved to the front, because the pool takes a buffer back by its start
		c.stash = own[:copy(own[:cap(own)], c.stash)]
	default: // the next read of any connection overwrites the shared buffer
		c.stash = append(l.pool.get(len(c.stash)), c.stash...)
	}
	c.updateStashAccounting()
}

// Pause stops OnData until Resume; hang-ups are still reported. Idempotent.
func (c *Conn) Pause() { c.state |= paused }

// Resume continues reading. If bytes are stashed or waiting in the socket OnData is called later in the same turn or
// in the next one, never from inside Resume. Without a Pause before it does nothing: stashed bytes are not delivered
// again on their own.
func (c *Conn) Resume() {
	if c.has(paused) {
		c.unpause()
	}
}

func (c *Conn) unpause() {
	c.state &^= paused
	if c.stash != nil {
		c.state |= again
	}
	if c.has(readable | hungUp | again) {
		c.loop.wantTurn(c)
	}
}

// Quiet peeks at the socket: false when the peer has closed it, it failed, or something has come that was not delivered.
// Costs one system call.
func (c *Conn) Quiet() bool {
	if c.has(closed|hungUp|ended|failed) || c.tls != nil && !c.tls.quiet() {
		return false
	}
	if c.stream != nil {
		return c.stream.quiet()
	}
	return c.loop.batch.ahead(c) == nil && c.unread() == nil && fdQuiet(c.fd)
}

// Close discards what is queued, deregisters and closes the socket. No callback follows. Idempotent.
func (c *Conn) Close() {
	if c.has(closed) {
		return
	}
	if c.tls != nil {
		c.tls.close()
	}
	c.loop.batch.flush()
	c.leave()
	if c.stream != nil {
		c.stream.close()
	} else {
		closeFD(c.fd)
	}
}

// leave takes the connection off its loop, without closing the socket.
func (c *Conn) leave() {
	l := c.loop
	c.state |= closed
	c.Unstash()
	l.dropOut(c)
	if c.rare != nil && c.rare.limit != nil {
		l.StopTimer(c.rare.limit)
	}
	if c.has(inMasked) {
		for i, m := range l.masked {
			if m == c {
				l.masked = append(l.masked[:i], l.masked[i+1:]...)
				break
			}
		}
	}
	last := l.conns[len(l.conns)-1]
	l.conns[c.pos], last.pos = last, c.pos
	l.conns[len(l.conns)-1] = nil
	l.conns = l.conns[:len(l.conns)-1]
	l.count.Conns--
	if c.tls != nil {
		l.count.Sealed--
	}
	l.poll.forget(c)
}

// CloseFlushed closes as soon as the write queue is empty, at the latest after limit. Input is discarded meanwhile
// and no callback follows, not even OnDrained. What has come in is read before the close, since a close with unread
// input would reset the connection and could take the last message away from the peer.
func (c *Conn) CloseFlushed(limit time.Duration) {
	if c.has(closed | flushing) {
		return
	}
	if c.tls != nil {
		c.tls.goodbye()
	}
	c.loop.batch.flush()
	if c.out == nil || c.has(failed) || limit <= 0 {
		c.closeQuietly()
		return
	}
	c.state = c.state&^(again|drained) | flushing
	c.Unstash()
	c.more().limit = &Timer{Fire: c.Close}
	c.loop.SetTimer(c.rare.limit, limit)
	if c.has(readable | hungUp) {
		c.loop.wantTurn(c)
	}
}

// closeQuietly reads what has come in before it closes: a close with unread input makes the kernel send a reset, which
// may take the last message out of the peer's hands.
func (c *Conn) closeQuietly() {
	if !c.has(failed | ended) {
		c.discard()
	}
	c.Close()
}

// discard reads and forgets input, up to a turn's worth; it reports the end of the stream.
func (c *Conn) discard() (end bool) {
	l := c.loop
	if l.waste == nil {
		l.waste = make([]byte, 16<<10)
	}
	for left := turnBytes; left > 0; {
		n, err := c.rawRecv(l.waste)
		if err == errAgain {
			c.state &^= readable
			return false
		}
		if n == 0 || err != nil {
			return true
		}
		left -= n
	}
	return false
}

// Detach takes an open connection off its loop so that another loop can Adopt it. It fails (and leaves the
// connection as it is) when bytes are queued or stashed.
func (c *Conn) Detach() (Socket, error) { return c.Pass(nil) }

// Pass is Detach for a socket that the loop to will adopt. If that is the present loop, the socket stays registered, which saves two
// system calls, and must be adopted or closed on that loop.
func (c *Conn) Pass(to Loop) (Socket, error) {
	c.loop.batch.flush()
	switch {
	case c.has(closed | flushing | passed):
		return nil, errDetached
	case c.has(failed | reported):
		return nil, fmt.Errorf("detach a connection that failed: %w", c.failure(io.EOF))
	case c.out != nil:
		return nil, errors.New("eventloop: detach with bytes queued")
	case c.stash != nil:
		return nil, errors.New("eventloop: detach with bytes stashed")
	case c.tls != nil && c.tls.shake != nil:
		return nil, errors.New("eventloop: detach during a TLS handshake")
	}
	s := &socket{fd: c.fd, stream: c.stream, tls: c.tls, unix: c.IsUnix(), remote: c.RemoteAddr()}
	if to == Loop(c.loop) {
		s.passed, c.state = c, c.state&^paused|passed
		return s, nil
	}
	if e := c.loop.batch.ahead(c); e != nil {
		e.keep()
	}
	s.unread = c.unread()
	c.loop.poll.remove(c)
	c.leave()
	return s, nil
}
