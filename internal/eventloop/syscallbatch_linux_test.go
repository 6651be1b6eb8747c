package eventloop

import (
	"bytes"
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/try"
)

// troubledQueue is a kernel that takes only the first calls of a bundle, as when it is short of memory, or that reports their ends late.
type troubledQueue struct {
	syscallQueue
	takes  int
	isLate bool

	hasWaited    bool
	taken, ended int
}

func (q *troubledQueue) submit(calls []socketCall) (int, error) {
	for i := range calls {
		calls[i].result = resultRetry
	}
	taken, err := q.syscallQueue.submit(calls[:min(len(calls), q.takes)])
	q.taken += taken
	q.hasWaited = false
	return taken, err
}

func (q *troubledQueue) collect(calls []socketCall) int {
	if q.isLate && !q.hasWaited {
		return 0
	}
	ended := q.syscallQueue.collect(calls)
	q.ended += ended
	return ended
}

func (q *troubledQueue) wait() {
	q.syscallQueue.wait()
	q.hasWaited = true
}

// spoil makes the kernel refuse each submission until mend is called.
func spoil(queue syscallQueue) (mend func()) {
	if r, isRing := queue.(*uringQueue); isRing {
		fd := r.fd
		r.fd = -1
		return func() { r.fd = fd }
	}
	a := queue.(*aioQueue)
	a.pointers[0] = nil
	return func() { a.pointers[0] = &a.requests[0] }
}

// bundles runs a test on each kind of queue, with a kernel that works and with each trouble.
func bundles(t *testing.T, pair func(testing.TB) (a, b net.Conn), f func(r *rig)) {
	withBundles(t, func(t *testing.T, kind Kind) {
		for name, queue := range map[string]*troubledQueue{
			"taken":        {takes: maxBatchedCalls},
			"refused":      {takes: maxBatchedCalls},
			"partly taken": {takes: 1},
			"late":         {takes: maxBatchedCalls, isLate: true},
		} {
			t.Run(name, func(t *testing.T) {
				r := newRig(t, Options{Kind: kind}, pair)
				l := r.loops[0]
				queue.syscallQueue = l.batch.bundler.queue
				isRefused := name == "refused"
				if isRefused {
					defer r.on(spoil(queue.syscallQueue))
				}
				r.on(func() { l.batch.bundler.queue = queue })
				f(r)
				r.on(func() {
					if l.count.Bundles == 0 || queue.ended != queue.taken || isRefused != (queue.taken == 0) {
						t.Errorf("%d bundles; %d calls were taken and %d ended", l.count.Bundles, queue.taken, queue.ended)
					}
				})
			})
		}
	})
}

// inBatch runs f in a handler of a batch, and returns after that batch.
func (r *rig) inBatch(f func()) {
	done := make(chan bool, 1)
	_, first := r.connect(&hooks{data: func(*Conn, []byte) { f(); done <- r.loops[0].batch.defers }}, nil)
	_, second := r.connect(&hooks{}, nil)
	r.on(func() { r.write(first, []byte("x")); r.write(second, []byte("x")) })
	if !get(r.t, done) {
		r.t.Fatal("there was no batch")
	}
	(&pairInBatch{rig: r}).idle()
}

// More connections than a batch takes have input of every length around what is read ahead.
func TestBundledReads(t *testing.T) {
	bundles(t, unixPair, func(r *rig) {
		sizes := []int{1, readAheadSize - 1, readAheadSize, readAheadSize + 1, bufferSize, bufferSize + 1}
		all := pattern(2 * bufferSize)
		var got [batchEvents + 5]*collector
		var far [len(got)]net.Conn
		of := func(i int) []byte { return all[i:][:sizes[i%len(sizes)]] }
		for i := range got {
			got[i] = newCollector(len(of(i)))
			_, far[i] = r.connect(got[i], nil)
		}
		r.on(func() {
			for i := range got {
				r.write(far[i], of(i))
			}
		})
		for i := range got {
			if !bytes.Equal(get(r.t, got[i].full), of(i)) {
				r.t.Errorf("connection %d got other bytes", i)
			}
		}
	})
}

func TestMoreWritesThanTheRingTakes(t *testing.T) {
	bundles(t, unixPair, func(r *rig) {
		var near [2*maxBatchedCalls + 2]*Conn
		var far [len(near)]net.Conn
		for i := range near {
			near[i], far[i] = r.connect(&hooks{}, nil)
		}
		r.inBatch(func() {
			for i, c := range near {
				c.Write([]byte{byte(i)})
			}
		})
		for i := range near {
			if b := r.read(far[i], 1); b[0] != byte(i) {
				r.t.Errorf("connection %d got the byte of %d", i, b[0])
			}
		}
	})
}

// Sockets fill up in the middle of a bundle while further writes to them are deferred.
func TestBundledWritesKeepTheirOrder(t *testing.T) {
	bundles(t, unixPair, func(r *rig) {
		var near [3]*Conn
		var far [len(near)]net.Conn
		for i := range near {
			near[i], far[i] = r.connect(&hooks{}, nil)
			try.To(unix.SetsockoptInt(int(near[i].fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 1)) // the least, which cuts a write into pieces
		}
		all, n := pattern(1<<20), 0
		r.inBatch(func() {
			for i := range 12 {
				size := []int{7, smallWrite}[i%2]
				for k, c := range near {
					c.Write(all[k+n:][:size])
				}
				n += size
			}
		})
		r.on(func() {
			if n := r.loops[0].count.ShortWrites; n != uint64(len(near)) {
				r.t.Errorf("%d short writes, want one for each socket and no attempt behind it", n)
			}
		})
		for k := range near {
			if !bytes.Equal(r.read(far[k], n), all[k:][:n]) {
				r.t.Errorf("bytes of connection %d are out of order", k)
			}
		}
	})
}

// In one bundle a write fails, one is held for a standstill, and one goes out before a close that frees its descriptor's number.
func TestEachWriteOfABundleHasItsOwnFate(t *testing.T) {
	bundles(t, unixPair, func(r *rig) {
		ends, outdated := newCollector(0), false
		broken, _ := r.connect(ends, nil)
		late, farLate := r.connect(doubter{newCollector(0), &outdated}, nil)
		closing, farClosing := r.connect(&hooks{}, nil)
		r.inBatch(func() {
			try.To(unix.Shutdown(int(broken.fd), unix.SHUT_WR))
			for _, c := range []*Conn{broken, late, closing} {
				c.Write([]byte("commit"))
			}
			outdated = true
			closing.Close()
			// The ring has let go of the socket: its peer sees the end while this handler still runs.
			if b := r.read(farClosing, 6); string(b) != "commit" {
				r.t.Errorf("got %q", b)
			}
			try.To(try.Get(farClosing.(*net.UnixConn).SyscallConn()).Control(func(fd uintptr) {
				if n, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_DONTWAIT); n != 0 || err != nil {
					r.t.Errorf("behind the close: %d, %v", n, err)
				}
			}))
		})
		if err := get(r.t, ends.end); !errors.Is(err, unix.EPIPE) {
			r.t.Errorf("closed with %v", err)
		}
		r.on(func() {
			if late.Queued() != 6 {
				r.t.Error("the outdated write was sent")
			}
			late.Hold(false)
		})
		r.read(farLate, 6)
	})
}

// The kernel reports a reset once. If it came between the event and the bundle's read, the handler hears of it all the same.
func TestBundledReadKeepsItsError(t *testing.T) {
	withBundles(t, func(t *testing.T, kind Kind) {
		r := newRig(t, Options{Kind: kind}, unixPair)
		ends := newCollector(0)
		reset, far := r.connect(ends, nil)
		other, _ := r.connect(&hooks{}, nil)
		r.on(func() {
			reset.Write([]byte("unread"))
			far.Close()
			r.loops[0].batch.bundler.readAhead([]readiness{{c: reset, ev: evReadable}, {c: other, ev: evReadable}})
		})
		if err := get(t, ends.end); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("closed with %v", err)
		}
	})
}

func TestStopClosesTheRings(t *testing.T) {
	g := newGroup(t, Options{Kind: IOUring, Loops: 2})
	fd := g.loops[1].batch.bundler.queue.(*uringQueue).fd
	var before, after unix.Stat_t
	try.To(unix.Fstat(fd, &before))
	g.Stop()
	if unix.Fstat(fd, &after) == nil && after.Ino == before.Ino && after.Dev == before.Dev {
		t.Error("the ring is open")
	}
}
