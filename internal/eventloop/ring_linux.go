package eventloop

import (
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Numbers of linux/io_uring.h, which package unix lacks.
const (
	opSend = 26
	opRecv = 27

	setupSubmitAll = 1 << 7 // Linux 5.18; older kernels refuse it
	enterGetEvents = 1
	offsetEntries  = 0x10000000
)

// ringParams is struct io_uring_params.
type ringParams struct {
	sqEntries, cqEntries, flags uint32
	_                           [7]uint32
	sq                          struct {
		head, tail uint32
		_          [4]uint32
		array      uint32
		_          [3]uint32
	}
	cq struct {
		head, tail uint32
		_          [3]uint32
		cqes       uint32
		_          [4]uint32
	}
}

// submission is struct io_uring_sqe.
type submission struct {
	op            uint8
	_             [3]uint8
	fd            int32
	_, addr       uint64
	length, flags uint32
	index         uint64
	_             [3]uint64
}

// completion is struct io_uring_cqe.
type completion struct {
	index  uint64
	result int32
	_      uint32
}

// ring is the callQueue of io_uring.
type ring struct {
	fd             int
	mapped         [][]byte
	sqHead, sqTail *uint32
	cqHead, cqTail *uint32
	submissions    *[ringSize]submission
	completions    *[2 * ringSize]completion
}

// newRing fails where the kernel is too old, or where it or a sandbox refuses.
func newRing() (callQueue, error) {
	p := ringParams{flags: setupSubmitAll}
	fd, _, e := syscall.RawSyscall(unix.SYS_IO_URING_SETUP, ringSize, uintptr(unsafe.Pointer(&p)), 0)
	if e != 0 {
		return nil, os.NewSyscallError("io_uring_setup", e)
	}
	r := &ring{fd: int(fd)}
	if err := r.attach(&p); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// attach maps the queues: one area for the indexes of both and the completions, and one for the submissions.
func (r *ring) attach(p *ringParams) error {
	size := max(p.sq.array+4*ringSize, p.cq.cqes+uint32(unsafe.Sizeof(*r.completions)))
	for _, area := range [][2]int{{0, int(size)}, {offsetEntries, int(unsafe.Sizeof(*r.submissions))}} {
		b, err := unix.Mmap(r.fd, int64(area[0]), area[1], unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			return os.NewSyscallError("mmap of an io_uring", err)
		}
		r.mapped = append(r.mapped, b)
	}
	word := func(at uint32) *uint32 { return (*uint32)(unsafe.Pointer(&r.mapped[0][at])) }
	r.sqHead, r.sqTail, r.cqHead, r.cqTail = word(p.sq.head), word(p.sq.tail), word(p.cq.head), word(p.cq.tail)
	r.completions = (*[2 * ringSize]completion)(unsafe.Pointer(&r.mapped[0][p.cq.cqes]))
	r.submissions = (*[ringSize]submission)(unsafe.Pointer(&r.mapped[1][0]))
	for i := range uint32(ringSize) {
		*word(p.sq.array + 4*i) = i
	}
	return nil
}

// submit implements callQueue. Calls that the kernel has not taken are withdrawn, which is safe because it looks at the queue only during
// io_uring_enter.
func (r *ring) submit(calls []transfer) (taken int, err error) {
	first := *r.sqTail
	for i := range calls {
		c := &calls[i]
		// Without MSG_DONTWAIT io_uring would keep a call until its socket is ready, even a non-blocking one.
		op, flags := uint8(opRecv), uint32(unix.MSG_DONTWAIT)
		if c.send {
			op, flags = opSend, flags|unix.MSG_NOSIGNAL
		}
		r.submissions[(first+uint32(i))%ringSize] = submission{op: op, flags: flags, fd: c.fd, index: uint64(i), addr: c.address(), length: uint32(len(c.b))}
		c.result = notMade
	}
	atomic.StoreUint32(r.sqTail, first+uint32(len(calls)))
	_, _, e := syscall.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(len(calls)), 0, 0, 0, 0)
	*r.sqTail = atomic.LoadUint32(r.sqHead)
	if e != 0 {
		err = os.NewSyscallError("io_uring_enter", e)
	}
	return int(*r.sqTail - first), err
}

func (r *ring) collect(calls []transfer) int {
	first, end := *r.cqHead, atomic.LoadUint32(r.cqTail)
	for at := first; at != end; at++ {
		done := &r.completions[at%(2*ringSize)]
		calls[done.index].finish(done.result)
	}
	atomic.StoreUint32(r.cqHead, end)
	return int(end - first)
}

func (r *ring) wait() {
	_, _, _ = syscall.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), 0, 1, enterGetEvents, 0, 0)
}

func (r *ring) close() {
	for _, b := range r.mapped {
		_ = unix.Munmap(b)
	}
	_ = unix.Close(r.fd)
}
