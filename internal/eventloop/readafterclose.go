package eventloop

// StashRemainingInput keeps the last input of a connection that the peer has closed, and is called from OnClosed. It stashes the bytes that
// the peer has sent and that OnData has not received. The socket's buffer bounds their size.
//
// If the stash is not empty afterwards, HasInputAfterClose is true until Close. The stash is then still delivered to OnData, subject to
// Pause and Resume. All queued or later output is dropped.
func StashRemainingInput(c *Conn) {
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

// HasInputAfterClose reports whether StashRemainingInput has left something to deliver. c may be nil.
func HasInputAfterClose(c *Conn) bool {
	return c != nil && c.has(reported) && c.rare != nil && c.rare.spent
}

// shouldDeliverRemainingInput reports whether the input that StashRemainingInput has kept is due to be passed to OnData.
func shouldDeliverRemainingInput(c *Conn) bool {
	return c.state&(closed|passed|paused|again) == again && HasInputAfterClose(c)
}

// deliverRemainingInput takes the place of the loop's usual step for a connection whose OnClosed has been called. It delivers the stash,
// unless the connection is suspended.
func deliverRemainingInput(l *loop, c *Conn, left *int) bool {
	if c.isSuspended() {
		l.mask(c)
		return false
	}
	deliverStash(l, c, left)
	return true
}
