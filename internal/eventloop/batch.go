package eventloop

import "bytes"

const (
	batchEvents = 32       // bounds how long the first answer of a batch waits for the last event
	batchInput  = 32 << 10 // reading ahead stops once this much was read
	batchOutput = 32 << 10
	smallWrite  = 4 << 10 // a longer write is not worth the copy
)

// batch handles events that are ready at the same time in three passes: all reads, all handlers, all writes. The kernel's code and ours
// then evict each other from the processor's caches twice per batch instead of twice per event (docs/dev/decisions/0032-batches.md).
//
// To a handler its two buffers are part of the kernel's: bytes read ahead are still in the socket, and deferred bytes are written.
// A single event is handled directly, and so are the streams of a Portable loop.
type batch struct {
	events []readiness // events[at:] are still to be handled
	at     int
	in     []byte

	bundler *syscallBatcher // nil: each read and write is a system call

	defers bool
	writes []deferredWrite // writes[sent:] are still to be sent; none is of a closed connection
	sent   int
	out    []byte
}

type readiness struct {
	c     *Conn
	ev    events
	empty bool   // reading ahead has emptied the socket
	ahead []byte // in batch.in
}

// deferredWrite is batch.out[from:to].
type deferredWrite struct {
	c        *Conn
	doubter  Doubter // its handler, or nil
	from, to int
}

// run handles the events of the last wait. After a panic the next call continues behind the step that caused it.
func (b *batch) run(l *loop) {
	for {
		if b.at == 0 && !b.gather(l.poll) {
			return
		}
		for b.at < len(b.events) {
			e := &b.events[b.at]
			b.at++
			if e.c.has(closed) {
				l.count.StaleEvents++
			} else {
				l.event(e.c, e.ev)
			}
		}
		b.defers = false
		b.flush()
		for i := range b.events {
			b.events[i].keep()
		}
		clear(b.events)
		b.events, b.at = b.events[:0], 0
	}
}

// gather takes the next events and reads ahead. It reports false if there are none.
func (b *batch) gather(p poller) bool {
	for len(b.events) < batchEvents {
		c, ev := p.next()
		if c == nil {
			break
		}
		b.events = append(b.events, readiness{c: c, ev: ev})
	}
	b.defers = len(b.events) > 1 && b.events[0].c.stream == nil && !b.events[0].c.loop.IsShortOfMemory()
	if !b.defers {
		return len(b.events) > 0
	}
	if b.bundler != nil {
		b.bundler.readAhead(b.events)
		return true
	}
	if b.in == nil {
		b.in = make([]byte, batchInput+bufferSize)
	}
	for i, used := 0, 0; i < len(b.events) && used <= batchInput; i++ {
		e := &b.events[i]
		c := e.c
		if !e.wantsRead() {
			continue
		}
		c.loop.count.Reads++
		n, err := fdRecv(c.fd, b.in[used:used+bufferSize])
		c.keepError(err)
		e.ahead, e.empty = b.in[used:used+n:used+n], n < bufferSize
		used += n
	}
	return true
}

// wantsRead reports whether the event is a plain one that will be answered by a read.
func (e *readiness) wantsRead() bool {
	return e.ev&^evWritable == evReadable && !e.c.has(closed|paused|passed|flushing|hungUp|ended) && e.c.unread() == nil
}

// ahead finds bytes that were read ahead for c in this batch; nil if there are none.
func (b *batch) ahead(c *Conn) *readiness {
	if !b.defers {
		return nil
	}
	e := &b.events[max(b.at-1, 0)]
	for i := 0; e.c != c; i++ {
		if i == len(b.events) {
			return nil
		}
		e = &b.events[i]
	}
	if len(e.ahead) == 0 {
		return nil
	}
	return e
}

// keep moves bytes out of the batch that their handler has not taken: an earlier handler has paused the connection, for example.
func (e *readiness) keep() {
	if len(e.ahead) > 0 && !e.c.has(closed) {
		e.c.more().unread = bytes.Clone(e.ahead)
	}
	e.ahead = nil
}

// deferWrite takes p for the end of the batch. If it reports false, earlier writes are done and p is the caller's to write.
func (b *batch) deferWrite(c *Conn, p []byte) bool {
	if !b.defers || len(p) > smallWrite || len(b.out)+len(p) > batchOutput || c.out != nil || c.has(held) {
		b.flush()
		return false
	}
	from := len(b.out)
	b.out = append(b.out, p...)
	if last := len(b.writes) - 1; last >= b.sent && b.writes[last].c == c {
		b.writes[last].to = len(b.out)
	} else {
		doubter, _ := c.h.(Doubter)
		b.writes = append(b.writes, deferredWrite{c, doubter, from, len(b.out)})
	}
	return true
}

// flush sends the deferred writes in their order.
func (b *batch) flush() {
	if len(b.writes) == 0 {
		return
	}
	for b.sent < len(b.writes) {
		w := b.writes[b.sent]
		b.sent++
		c, p := w.c, b.out[w.from:w.to]
		if b.bundler != nil {
			b.bundler.flushUnlessWriteFits(c)
		}
		if w.doubter != nil && w.doubter.Outdated() { // the process may have stood still since the handler wrote
			c.state |= held
		}
		if c.out != nil || c.has(held|failed) {
			c.enqueue(p)
			continue
		}
		c.loop.count.Writes++
		if b.bundler != nil {
			b.bundler.addWrite(w, p)
			continue
		}
		n, err := fdSend(c.fd, p) // not through rawSend: each return behind a system call is mispredicted
		c.wrote(p, n, err)
	}
	if b.bundler != nil {
		b.bundler.flushWrites()
	}
	clear(b.writes)
	b.writes, b.sent, b.out = b.writes[:0], 0, b.out[:0]
}
