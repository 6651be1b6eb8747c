package eventloop

import (
	"errors"
	"io"
)

// errAgain says that a read or write would block.
var errAgain = errors.New("would block")

// wantTurn puts c on the ready list: it has something to do that no event will announce.
func (l *loop) wantTurn(c *Conn) {
	if c.state&(inReady|closed) == 0 {
		c.state |= inReady
		l.ready = append(l.ready, c)
	}
}

// runReady gives each connection that is on the list now one turn.
func (l *loop) runReady() {
	for n := len(l.ready) - l.readyAt; n > 0 && l.readyAt < len(l.ready); n-- {
		c := l.ready[l.readyAt]
		l.ready[l.readyAt] = nil
		l.readyAt++
		if l.readyAt == len(l.ready) || l.readyAt > 64 && l.readyAt > len(l.ready)/2 {
			kept := copy(l.ready, l.ready[l.readyAt:])
			clear(l.ready[kept:])
			l.ready, l.readyAt = l.ready[:kept], 0
		}
		c.state &^= inReady
		l.count.Turns++
		l.pump(c)
	}
}

// event notes what the poller said and works it off.
func (l *loop) event(c *Conn, ev events) {
	l.count.Turns++
	if ev == evReadable {
		c.state |= readable
	} else {
		c.note(ev)
	}
	l.pump(c)
}

func (c *Conn) note(ev events) {
	if ev&(evReadable|evHangup) != 0 {
		c.state |= readable
	}
	if ev&evHangup != 0 {
		c.state |= hungUp
	}
	if ev&evWritable != 0 && c.out != nil && !c.has(held) {
		if d, ok := c.h.(Doubter); ok && d.Outdated() {
			c.state |= held
		} else {
			c.flush()
		}
	}
}

// pump works off what is due on a connection: one callback after the other, each followed by the run queue, until
// nothing is due, the handler paused, or the connection had its share of the turn.
func (l *loop) pump(c *Conn) {
	l.active = c
	l.isFlowing = false
	left := turnBytes
	for left > 0 && l.step(c, &left) {
		if l.sim != nil {
			left = 0
		}
	}
	l.active = nil
	if left <= 0 && c.due() {
		l.wantTurn(c)
	}
}

// due reports whether pump would find something to do.
func (c *Conn) due() bool {
	switch {
	case c.has(closed | reported | passed):
		return shouldDeliverRemainingInput(c)
	case c.has(drained | ended | hungUp):
		return true
	}
	return c.has(again|readable) && !c.has(paused)
}

// step does the next thing that is due on c and reports whether there may be more.
func (l *loop) step(c *Conn, left *int) bool {
	switch {
	case c.state&^(local|watchesOut) == readable && !c.isSuspended(): // the usual case needs no other test
		return l.read(c, left)
	case c.has(closed | reported | passed):
		return shouldDeliverRemainingInput(c) && deliverRemainingInput(l, c, left)
	case c.has(flushing):
		return l.stepFlushing(c)
	case c.isSuspended():
		l.mask(c)
		return false
	case c.has(drained):
		c.state &^= drained
		l.owner.c = c
		c.h.OnDrained(c)
		l.owner.c = nil
		l.drain()
		return true
	case c.has(ended), c.has(hungUp) && c.has(paused):
		c.state |= reported
		err := c.failure(io.EOF)
		l.owner.c = c
		c.h.OnClosed(c, err)
		l.owner.c = nil
		l.drain()
		return false
	case c.has(paused):
		return false
	case c.has(again):
		deliverStash(l, c, left)
		return true
	case c.has(readable):
		return l.read(c, left)
	}
	return false
}

func (c *Conn) isSuspended() bool { return c.mb != nil && c.mb.suspended }

func deliverStash(l *loop, c *Conn, left *int) {
	c.state &^= again
	if own := c.stash; own != nil {
		c.stash = nil
		*left -= len(own)
		l.deliver(c, own, own)
	}
}

// stepFlushing keeps a closing connection's input from filling up, and its errors from being missed.
func (l *loop) stepFlushing(c *Conn) bool {
	switch {
	case c.out == nil || c.has(failed):
		c.closeQuietly()
	case c.has(readable) && c.discard():
		c.state &^= readable | hungUp // no more to come; what is queued may still be wanted
	case c.has(readable):
		l.wantTurn(c)
	}
	return false
}

// read reads once and delivers. A read that does not fill the buffer has emptied the socket, unless the peer has
// closed: then no event will announce the end and it must be read.
func (l *loop) read(c *Conn, left *int) bool {
	var b []byte
	var isLast bool
	if c.isDirect() && c.rare == nil && !l.IsShortOfMemory() {
		l.count.Reads++
		n, err := fdRecv(c.fd, l.buf)
		if n == 0 {
			return c.readNothing(err)
		}
		b, isLast = l.buf[:n], n < len(l.buf)
	} else {
		var err error
		b, isLast, err = l.readIndirectly(c)
		if err == errMore {
			*left -= sealedChunk
			return true
		}
		if err != nil || len(b) == 0 {
			return c.readNothing(err)
		}
	}
	*left -= len(b)
	l.count.BytesRead += uint64(len(b))
	if isLast && !c.has(hungUp) {
		c.state &^= readable
	}
	var own []byte
	if c.stash != nil {
		own = l.pool.append(c.stash, b)
		b, c.stash = own, nil
	}
	l.deliver(c, b, own)
	return c.has(readable | hungUp | ended | again | drained | flushing)
}

// isDirect reports whether a read or write is nothing but a system call on the descriptor.
func (c *Conn) isDirect() bool { return c.tls == nil && c.stream == nil && !c.loop.batch.defers }

// readIndirectly reads through a batch, TLS or a stream. isLast says that nothing more is in the socket.
func (l *loop) readIndirectly(c *Conn) (b []byte, isLast bool, err error) {
	if c.tls != nil {
		n, isLast, err := c.tls.recv(l.buf)
		return l.buf[:max(n, 0)], isLast, err
	}
	if e := l.batch.ahead(c); e != nil && (e.empty || len(e.ahead) == len(l.buf)) { // else rawRecv fills the buffer up
		b, e.ahead = e.ahead, nil
		return b, e.empty, nil
	}
	limit := l.readLimit()
	n, err := c.rawRecv(l.buf[:limit])
	return l.buf[:max(n, 0)], n < limit, err
}

// readNothing notes a read that has brought no bytes, and reports whether the connection has ended.
func (c *Conn) readNothing(err error) bool {
	if err == errAgain && (!c.has(failed) || c.stream != nil) { // a stream's reader announces its end
		c.state &^= readable | hungUp
		return false
	}
	c.keepError(err)
	c.state |= ended
	return true
}

func (l *loop) deliver(c *Conn, b, own []byte) {
	l.cur, l.own = b, own
	l.owner.c = c
	c.h.OnData(c, b)
	l.owner.c = nil
	l.drain()
	l.settle(c)
}

// failure is the error that ended the connection, or otherwise.
func (c *Conn) failure(otherwise error) error {
	err := c.err()
	switch {
	case err != nil:
	case c.stream != nil:
		err = c.stream.failure()
	default:
		err = fdFailure(c.fd)
	}
	if err == nil {
		return otherwise
	}
	c.more().err = err
	return err
}

// mask sets a connection aside until its actor's supervisor has decided.
func (l *loop) mask(c *Conn) {
	if !c.has(inMasked) {
		c.state |= inMasked
		l.masked = append(l.masked, c)
	}
}

// unmask takes up what waited for the actor of mb.
func (l *loop) unmask(mb *Mailbox) {
	kept := l.masked[:0]
	for _, c := range l.masked {
		if c.mb != mb {
			kept = append(kept, c)
			continue
		}
		c.state &^= inMasked
		l.wantTurn(c)
	}
	clear(l.masked[len(kept):])
	l.masked = kept
	if len(l.timers.withheld) > 0 {
		l.timers.release(mb, 0)
	}
}

// rawRecv reads from the socket, beginning with bytes that a batch has read ahead; 0 and nil is the end.
func (c *Conn) rawRecv(b []byte) (int, error) {
	if c.stream != nil {
		c.loop.count.Reads++
		return c.stream.recv(b)
	}
	n := 0
	if e := c.loop.batch.ahead(c); e != nil {
		n = copy(b, e.ahead)
		if e.ahead = e.ahead[n:]; e.empty {
			return n, nil
		}
	} else if kept := c.unread(); kept != nil {
		n = copy(b, kept)
		if c.rare.unread = kept[n:]; n == len(kept) {
			c.rare.unread = nil
		}
	}
	if n > 0 && n == len(b) {
		return n, nil
	}
	// Callers take a short read for an empty socket, and later bytes may have had their event already.
	c.loop.count.Reads++
	more, err := fdRecv(c.fd, b[n:])
	if n == 0 {
		return more, err
	}
	c.keepError(err)
	return n + more, nil
}

// unread are bytes that an earlier batch has read ahead.
func (c *Conn) unread() []byte {
	if c.rare == nil {
		return nil
	}
	return c.rare.unread
}

// keepError records the first error of a read, which the kernel reports only once.
func (c *Conn) keepError(err error) {
	if err != nil && err != errAgain && c.err() == nil {
		c.more().err = err
	}
}
