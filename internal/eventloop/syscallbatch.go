package eventloop

import (
	"os"
	"syscall"
)

const (
	maxBatchedCalls = 2 * batchEvents

	// readAheadSize is how many bytes are read ahead for each connection of a batch. It is not a multiple of the page size, so that the
	// short requests at the starts of the read buffers do not all map to one set of the processor's cache.
	readAheadSize = 16<<10 + 320

	// resultRetry is the result of a call that has moved no bytes and found no failure. The read or write is then left to a plain system
	// call.
	resultRetry = -int32(syscall.EAGAIN)
)

// socketCall is one socket read or write that is submitted to a syscallQueue.
type socketCall struct {
	fd      int32
	result  int32 // bytes, or a negative errno
	isWrite bool
	buf     []byte
}

// bytesOrError returns the call's result in the form that fdRecv and fdSend use. Unlike fdSend, it returns errAgain for a write that would
// block.
func (c *socketCall) bytesOrError() (int, error) {
	switch {
	case c.result >= 0:
		return int(c.result), nil
	case c.result == resultRetry:
		return 0, errAgain
	case c.isWrite:
		return 0, os.NewSyscallError("send", syscall.Errno(-c.result))
	}
	return 0, os.NewSyscallError("recv", syscall.Errno(-c.result))
}

// syscallQueue has the kernel make several reads or writes in one system call. None of the reads or writes can block, and the queue is
// empty between two submissions. The kernel therefore holds none of our buffers or descriptors while other code runs
// (docs/dev/decisions/0032-batches.md).
type syscallQueue interface {
	// submit makes the calls, at most maxBatchedCalls, in order. Their buffers must be on the heap, because a stack can move. submit sets
	// all results to resultRetry, and returns how many calls the kernel has accepted. The kernel may accept only some if it is short of
	// memory.
	submit(calls []socketCall) (taken int, _ error)
	// collect sets the results of the calls that have ended, and returns their number.
	collect(calls []socketCall) int
	// wait gives the kernel time to end a call.
	wait()
	close()
}

// syscallBatcher makes the reads of a batch in one system call, and its writes in another. Only IOUring and AIO loops have one.
type syscallBatcher struct {
	queue       syscallQueue
	calls       []socketCall
	readBuffers []byte       // readAheadSize bytes for each event
	reads       []*readiness // the event of each entry in calls, during the read pass
	// writes has the write of each entry in calls, during the write pass. It has at most one write for each connection, because a write may
	// be partial.
	writes []deferredWrite
}

func (u *syscallBatcher) submitAndWait(l *loop) {
	l.count.Bundles++
	open, _ := u.queue.submit(u.calls) // Calls that the kernel has not accepted are repeated as plain system calls.
	open -= u.queue.collect(u.calls)
	for open > 0 {
		// No known kernel gets here. If a kernel does finish a call late, it must be done with the buffer before other code uses the
		// buffer.
		u.queue.wait()
		open -= u.queue.collect(u.calls)
	}
}

// readAhead is the first pass of a batch: it reads the ready sockets in one system call. Input that it does not read is read when the event
// is handled.
func (u *syscallBatcher) readAhead(events []readiness) {
	u.calls = u.calls[:0]
	u.reads = u.reads[:0]
	for i := range events {
		if e := &events[i]; e.wantsRead() {
			u.calls = append(u.calls, socketCall{fd: e.c.fd, buf: u.readBuffers[len(u.calls)*readAheadSize:][:readAheadSize]})
			u.reads = append(u.reads, e)
		}
	}
	if len(u.reads) > 1 {
		l := events[0].c.loop
		l.count.Reads += uint64(len(u.reads))
		u.submitAndWait(l)
		for i, e := range u.reads {
			n, err := u.calls[i].bytesOrError()
			e.c.keepError(err)
			e.ahead = u.calls[i].buf[:n:n]
			e.empty = n < readAheadSize
		}
	}
	u.calls = u.calls[:0]
}

// flushUnlessWriteFits sends the collected writes if a write to c cannot be added to them, because they are at their limit or already
// include a write to c.
func (u *syscallBatcher) flushUnlessWriteFits(c *Conn) {
	full := len(u.writes) == maxBatchedCalls
	for i := 0; i < len(u.writes) && !full; i++ {
		full = u.writes[i].c == c
	}
	if full {
		u.flushWrites()
	}
}

// addWrite collects a write for the next flushWrites. No handler may run before flushWrites, because a handler could close the descriptor.
func (u *syscallBatcher) addWrite(w deferredWrite, p []byte) {
	u.calls = append(u.calls, socketCall{isWrite: true, fd: w.c.fd, buf: p, result: resultRetry})
	u.writes = append(u.writes, w)
}

// flushWrites makes the collected writes. A single write is made as a plain system call, which is cheaper.
func (u *syscallBatcher) flushWrites() {
	if len(u.writes) > 1 {
		u.submitAndWait(u.writes[0].c.loop)
	}
	for i, w := range u.writes {
		p := u.calls[i].buf
		n, err := u.calls[i].bytesOrError()
		if u.calls[i].result == resultRetry {
			n, err = fdSend(w.c.fd, p)
		}
		w.c.wrote(p, n, err)
	}
	clear(u.writes)
	u.calls = u.calls[:0]
	u.writes = u.writes[:0]
}

// enableFastestBatching gives the loops the fastest kind of syscallBatcher that works on this system, and returns the resulting kind of
// loop. It returns Epoll if none works.
func enableFastestBatching(loops []*loop) Kind {
	for _, kind := range []Kind{IOUring, AIO} {
		if enableBatching(loops, kind) == nil {
			return kind
		}
	}
	return Epoll
}

// enableBatching gives each loop a syscallBatcher of the given kind. If it fails, no loop has one.
func enableBatching(loops []*loop, kind Kind) error {
	if err := checkSeccomp(kind); err != nil {
		return err
	}
	for i, l := range loops {
		queue, err := newSyscallQueue(kind)
		if err != nil {
			for _, l := range loops[:i] {
				l.batch.closeBatcher()
			}
			return err
		}
		l.batch.bundler = &syscallBatcher{queue: queue, readBuffers: make([]byte, batchEvents*readAheadSize)}
	}
	return nil
}

func (b *batch) closeBatcher() {
	if b.bundler != nil {
		b.bundler.queue.close()
		b.bundler = nil
	}
}
