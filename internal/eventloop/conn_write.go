package eventloop

func (c *Conn) rawSend(b []byte) (int, error) {
	c.loop.count.Writes++
	if c.stream != nil {
		return c.stream.send(b)
	}
	return fdSend(c.fd, b)
}

// Write sends b or queues what the kernel does not take. It reports false when bytes stay queued: the caller must
// then pause the source of these bytes until OnDrained, which bounds the queue. b is not kept. After Close, or once
// the socket failed, it drops b and reports true (OnClosed tells).
func (c *Conn) Write(b []byte) bool {
	if c.has(closed | failed | flushing) {
		return true
	}
	if !c.loop.asked { // stays set while the loop is busy
		_, c.loop.asked = c.h.(Doubter)
	}
	switch {
	case c.isDirect() && c.out == nil && !c.has(held) && len(b) > 0:
		c.loop.count.Writes++
		n, err := fdSend(c.fd, b)
		return c.wrote(b, n, err)
	case c.tls != nil:
		return c.tls.send(b)
	}
	return c.rawWrite(b)
}

func (c *Conn) rawWrite(b []byte) bool {
	switch {
	case len(b) == 0:
		return c.out == nil
	case c.loop.batch.deferWrite(c, b):
		return true
	case c.out != nil || c.has(held|failed):
		return c.enqueue(b)
	}
	n, err := c.rawSend(b)
	return c.wrote(b, n, err)
}

// wrote records the result of sending b and queues the rest. It reports false if bytes stay queued.
func (c *Conn) wrote(b []byte, n int, err error) bool {
	if err != nil {
		c.fail(err)
		return true
	}
	c.loop.count.BytesWritten += uint64(n)
	if n == len(b) {
		return true
	}
	c.loop.count.ShortWrites++
	return c.enqueue(b[n:])
}

// enqueue adds rest to the write queue and reports false, unless the connection has failed.
func (c *Conn) enqueue(rest []byte) bool {
	if c.has(failed) {
		return true
	}
	l := c.loop
	c.state &^= drained // it would be said of a queue that is not empty
	if c.out == nil {
		c.out = l.pool.getOutgoing(len(rest))
		if !c.has(watchesOut) {
			c.state |= watchesOut
			if err := l.poll.rewatch(c); err != nil {
				c.fail(err)
				return true
			}
		}
	} else if o := c.out; o.sent > 0 && len(o.buf)+len(rest) > cap(o.buf) {
		o.buf, o.sent = o.buf[:copy(o.buf, o.buf[o.sent:])], 0
	}
	c.out.buf = l.pool.append(c.out.buf, rest)
	l.count.QueuedBytes += int64(len(rest))
	return false
}

// Push sends now what Write has deferred to the end of the batch. Call it before anything that reaches the peer by another way.
func (c *Conn) Push() { c.loop.batch.flush() }

// Hold keeps what is written from now on, and what is queued, from being sent; Hold(false) sends it. Write reports false
// meanwhile.
func (c *Conn) Hold(on bool) {
	switch {
	case on:
		c.state |= held
	case c.has(held):
		c.state &^= held
		if c.out != nil {
			c.flush()
			c.loop.wantTurn(c)
		}
	}
}

// Queued is the number of bytes accepted by Write that wait for room in the socket, or for Hold(false).
func (c *Conn) Queued() int {
	if c.out == nil {
		return 0
	}
	return len(c.out.buf) - c.out.sent
}

// flush sends what is queued. OnDrained, or the close that waited for it, is left to pump.
func (c *Conn) flush() {
	l := c.loop
	n, err := c.rawSend(c.out.buf[c.out.sent:])
	if err != nil {
		c.fail(err)
		return
	}
	c.out.sent += n
	l.count.BytesWritten += uint64(n)
	l.count.QueuedBytes -= int64(n)
	if c.Queued() == 0 {
		l.dropOut(c)
		c.state |= drained
		if c.has(local) { // it would report each read of its peer
			c.state &^= watchesOut
			_ = l.poll.rewatch(c) // a failure costs wake-ups only
		}
	}
}

// dropOut gives the write queue's buffer back.
func (l *loop) dropOut(c *Conn) {
	if c.out != nil {
		l.count.QueuedBytes -= int64(c.Queued())
		l.pool.putOutgoing(c.out)
		c.out = nil
	}
}

// fail notes a failed write. The handler is told later in the turn, after what the peer sent before.
func (c *Conn) fail(err error) {
	c.more().err = err
	c.state |= failed | hungUp | readable
	c.loop.dropOut(c)
	c.loop.wantTurn(c)
}
