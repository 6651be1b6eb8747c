package eventloop

// ReadRest is for OnClosed: it stashes what the peer sent and OnData was not given; the socket's buffer bounds that. If the stash
// is not empty then, the connection is Spent until Close: the stash is delivered as Pause and Resume say, and what is queued or written
// is dropped.
func ReadRest(c *Conn) {
	l := c.loop
	for {
		var n int
		var err error
		if c.tls == nil {
			n, err = c.rawRecv(l.buf)
		} else if n, _, err = c.tls.recv(l.buf); err == errMore {
			continue
		}
		if n <= 0 || err != nil {
			break
		}
		l.count.BytesRead += uint64(n)
		if c.stash == nil {
			c.stash = l.pool.get(n)
		}
		c.stash = l.pool.append(c.stash, l.buf[:n])
	}
	if c.stash == nil {
		return
	}
	c.state |= failed
	l.dropOut(c)
	c.more().spent = true
	if !c.has(paused) {
		c.state |= again
		l.wantTurn(c)
	}
}

// Spent reports whether ReadRest has left something to deliver. c may be nil.
func Spent(c *Conn) bool { return c != nil && c.has(reported) && c.rare != nil && c.rare.spent }

// restDue reports whether the stash of a spent connection is to be delivered.
func restDue(c *Conn) bool { return c.state&(closed|passed|paused|again) == again && Spent(c) }

// stepRest is step behind OnClosed.
func stepRest(l *loop, c *Conn, left *int) bool {
	if c.isSuspended() {
		l.mask(c)
		return false
	}
	deliverStash(l, c, left)
	return true
}
