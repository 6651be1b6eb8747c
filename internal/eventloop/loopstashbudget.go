package eventloop

// A handler that cannot proceed, such as a session that waits for a server connection, stashes the bytes that it has read. This file bounds
// the memory of the stashes. Past the limit, further input stays in the kernel's socket buffers.

const (
	// maxStashedBytes limits the total size, over all loops, of the stashes that are larger than SmallReadSize. Each loop has an equal
	// share. A loop that has exceeded its share makes smaller reads (see readLimit).
	maxStashedBytes = 8 << 20
	// SmallReadSize is the size up to which a stash does not count towards maxStashedBytes. It is also the size of a read once that limit
	// is exceeded.
	SmallReadSize = 4 << 10
)

// IsShortOfMemory implements Loop.
func (l *loop) IsShortOfMemory() bool { return l.stashedBytes*l.opt.Loops > maxStashedBytes }

// readLimit returns the most bytes that the next read of a socket may take. A handler that has just consumed all its input gets full-size
// reads even when memory is short, so that results and COPY keep their speed.
func (l *loop) readLimit() int {
	if l.IsShortOfMemory() && !l.isFlowing {
		return SmallReadSize
	}
	return bufferSize
}

// updateStashAccounting updates the loop's count of stashed bytes. It is called when the stash's buffer has been replaced or released.
func (c *Conn) updateStashAccounting() {
	if cap(c.stash) > SmallReadSize || c.rare != nil {
		c.countLargeStash()
	}
}

func (c *Conn) countLargeStash() {
	size := 0
	if cap(c.stash) > SmallReadSize {
		size = cap(c.stash)
	}
	c.loop.stashedBytes += size - c.more().stashedBytes
	c.rare.stashedBytes = size
}
