package eventloop

import (
	"os"
	"syscall"
)

const (
	ringSize = 2 * batchEvents

	// ringInput is how much is read ahead for each connection of a bundle. It is no multiple of a page, so that the short requests at the
	// starts of these pieces do not share one set of the processor's cache.
	ringInput = 16<<10 + 320

	// notMade is the result of a call that has moved no byte and learned of no failure. A plain system call repeats it.
	notMade = -int32(syscall.EAGAIN)
)

// transfer is a read or a write of a bundle.
type transfer struct {
	fd     int32
	result int32 // bytes, or a negative errno
	send   bool
	b      []byte
}

// outcome is a call's result in the terms of fdRecv and fdSend.
func (c *transfer) outcome() (int, error) {
	switch {
	case c.result >= 0:
		return int(c.result), nil
	case c.result == notMade:
		return 0, errAgain
	case c.send:
		return 0, os.NewSyscallError("send", syscall.Errno(-c.result))
	}
	return 0, os.NewSyscallError("recv", syscall.Errno(-c.result))
}

// callQueue has the kernel make several reads or writes in one system call. None of them can wait, and the queue is empty between two
// bundles: the kernel holds no buffer and no descriptor of ours while other code runs (docs/dev/decisions/0032-batches.md).
type callQueue interface {
	// submit makes the calls, at most ringSize, in their order. Their buffers must be on the heap, where nothing moves. It sets all
	// results to notMade, and returns how many calls the kernel has taken, which may be short of memory.
	submit(calls []transfer) (taken int, _ error)
	// collect sets the results of the calls that have ended, and returns their number.
	collect(calls []transfer) int
	// wait gives the kernel time to end a call.
	wait()
	close()
}

// bundler makes the reads of a batch in one system call, and its writes in another. Only IOUring and AIO loops have one.
type bundler struct {
	queue  callQueue
	calls  []transfer
	in     []byte          // ringInput for each event
	reads  []*readiness    // of calls, while they are reads
	writes []deferredWrite // of calls, while they are writes; at most one for a connection, since it may be short
}

func (u *bundler) run(l *loop) {
	l.count.Bundles++
	open, _ := u.queue.submit(u.calls) // What the kernel has not taken is left to plain calls.
	open -= u.queue.collect(u.calls)
	for open > 0 {
		// No known kernel comes here. One that finishes a call late must be done with the buffer before anybody else has it.
		u.queue.wait()
		open -= u.queue.collect(u.calls)
	}
}

// readAhead is the first pass of a batch. What it does not read is read when the event is handled.
func (u *bundler) readAhead(events []readiness) {
	u.calls, u.reads = u.calls[:0], u.reads[:0]
	for i := range events {
		if e := &events[i]; e.wantsRead() {
			u.calls = append(u.calls, transfer{fd: e.c.fd, b: u.in[len(u.calls)*ringInput:][:ringInput]})
			u.reads = append(u.reads, e)
		}
	}
	if len(u.reads) > 1 {
		l := events[0].c.loop
		l.count.Reads += uint64(len(u.reads))
		u.run(l)
		for i, e := range u.reads {
			n, err := u.calls[i].outcome()
			e.c.keepError(err)
			e.ahead, e.empty = u.calls[i].b[:n:n], n < ringInput
		}
	}
	u.calls = u.calls[:0]
}

// makeRoom sends the bundle unless a write to c can join it.
func (u *bundler) makeRoom(c *Conn) {
	full := len(u.writes) == ringSize
	for i := 0; i < len(u.writes) && !full; i++ {
		full = u.writes[i].c == c
	}
	if full {
		u.send()
	}
}

// add puts a write into the bundle. No handler may run before send: it could close the descriptor.
func (u *bundler) add(w deferredWrite, p []byte) {
	u.calls = append(u.calls, transfer{send: true, fd: w.c.fd, b: p, result: notMade})
	u.writes = append(u.writes, w)
}

// send makes the bundle's writes. One alone is cheaper as a plain call.
func (u *bundler) send() {
	if len(u.writes) > 1 {
		u.run(u.writes[0].c.loop)
	}
	for i, w := range u.writes {
		p := u.calls[i].b
		n, err := u.calls[i].outcome()
		if u.calls[i].result == notMade {
			n, err = fdSend(w.c.fd, p)
		}
		w.c.wrote(p, n, err)
	}
	clear(u.writes)
	u.calls, u.writes = u.calls[:0], u.writes[:0]
}

// bundleFastest gives the loops the best kind of bundler that works here, and returns the kind of loop that they are then.
func bundleFastest(loops []*loop) Kind {
	for _, kind := range []Kind{IOUring, AIO} {
		if bundleAll(loops, kind) == nil {
			return kind
		}
	}
	return Epoll
}

// bundleAll gives each loop a bundler, or none of them.
func bundleAll(loops []*loop, kind Kind) error {
	if err := checkSeccomp(kind); err != nil {
		return err
	}
	for i, l := range loops {
		queue, err := newCallQueue(kind)
		if err != nil {
			for _, l := range loops[:i] {
				l.batch.unbundle()
			}
			return err
		}
		l.batch.bundler = &bundler{queue: queue, in: make([]byte, batchEvents*ringInput)}
	}
	return nil
}

func (b *batch) unbundle() {
	if b.bundler != nil {
		b.bundler.queue.close()
		b.bundler = nil
	}
}
