package eventloop

// A handler that cannot go on, such as a session that waits for a server connection, stashes what it has read. This file bounds those
// bytes: past the limit, the rest of what peers send stays in the kernel.

const (
	// maxStashedBytes is the limit for the large stashes of all loops together.
	maxStashedBytes = 8 << 20
	// SmallRead is the size up to which a stash does not count. It is also how much is read at once past the limit.
	SmallRead = 4 << 10
)

// IsShortOfMemory implements Loop.
func (l *loop) IsShortOfMemory() bool { return l.stashedBytes*l.opt.Loops > maxStashedBytes }

// readLimit is how much of the socket the next read may take. A handler that has just used all it was given gets full reads, so that
// results and COPY keep their speed.
func (l *loop) readLimit() int {
	if l.IsShortOfMemory() && !l.isFlowing {
		return SmallRead
	}
	return bufferSize
}

// countStash is called when the stash has got another buffer, or none.
func (c *Conn) countStash() {
	if cap(c.stash) > SmallRead || c.rare != nil {
		c.countLargeStash()
	}
}

func (c *Conn) countLargeStash() {
	size := 0
	if cap(c.stash) > SmallRead {
		size = cap(c.stash)
	}
	c.loop.stashedBytes += size - c.more().stashedBytes
	c.rare.stashedBytes = size
}
