package eventloop

import (
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants from linux/io_uring.h, which package unix lacks.
const (
	uringOpSend = 26
	uringOpRecv = 27

	setupSubmitAll  = 1 << 7 // Linux 5.18; older kernels refuse it
	enterGetEvents  = 1
	uringSQEsOffset = 0x10000000
)

// uringParams is struct io_uring_params.
type uringParams struct {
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

// uringSubmission is struct io_uring_sqe.
type uringSubmission struct {
	op            uint8
	_             [3]uint8
	fd            int32
	_, addr       uint64
	length, flags uint32
	index         uint64
	_             [3]uint64
}

// uringCompletion is struct io_uring_cqe.
type uringCompletion struct {
	index  uint64
	result int32
	_      uint32
}

// uringQueue is the syscallQueue that uses io_uring.
type uringQueue struct {
	fd             int
	mapped         [][]byte
	sqHead, sqTail *uint32
	cqHead, cqTail *uint32
	submissions    *[maxBatchedCalls]uringSubmission
	completions    *[2 * maxBatchedCalls]uringCompletion
}

// newUringQueue fails if the kernel is too old, or if the kernel or a sandbox refuses io_uring.
func newUringQueue() (syscallQueue, error) {
	p := uringParams{flags: setupSubmitAll}
	fd, _, e := syscall.RawSyscall(unix.SYS_IO_URING_SETUP, maxBatchedCalls, uintptr(unsafe.Pointer(&p)), 0)
	if e != 0 {
		return nil, os.NewSyscallError("io_uring_setup", e)
	}
	r := &uringQueue{fd: int(fd)}
	if err := r.mmapQueues(&p); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// mmapQueues maps the submission and completion queues into memory. One area holds the indexes of both queues and the completion entries,
// and a second holds the submission entries.
func (r *uringQueue) mmapQueues(p *uringParams) error {
	size := max(p.sq.array+4*maxBatchedCalls, p.cq.cqes+uint32(unsafe.Sizeof(*r.completions)))
	for _, area := range [][2]int{{0, int(size)}, {uringSQEsOffset, int(unsafe.Sizeof(*r.submissions))}} {
		b, err := unix.Mmap(r.fd, int64(area[0]), area[1], unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			return os.NewSyscallError("mmap of an io_uring", err)
		}
		r.mapped = append(r.mapped, b)
	}
	word := func(at uint32) *uint32 { return (*uint32)(unsafe.Pointer(&r.mapped[0][at])) }
	r.sqHead = word(p.sq.head)
	r.sqTail = word(p.sq.tail)
	r.cqHead = word(p.cq.head)
	r.cqTail = word(p.cq.tail)
	r.completions = (*[2 * maxBatchedCalls]uringCompletion)(unsafe.Pointer(&r.mapped[0][p.cq.cqes]))
	r.submissions = (*[maxBatchedCalls]uringSubmission)(unsafe.Pointer(&r.mapped[1][0]))
	for i := range uint32(maxBatchedCalls) {
		*word(p.sq.array + 4*i) = i
	}
	return nil
}

// submit implements syscallQueue. It withdraws the calls that the kernel has not accepted. That is safe because the kernel reads the queue
// only during io_uring_enter.
func (r *uringQueue) submit(calls []socketCall) (taken int, err error) {
	first := *r.sqTail
	for i := range calls {
		c := &calls[i]
		// Without MSG_DONTWAIT, io_uring would keep a call pending until its socket is ready, even if the socket is non-blocking.
		op, flags := uint8(uringOpRecv), uint32(unix.MSG_DONTWAIT)
		if c.isWrite {
			op, flags = uringOpSend, flags|unix.MSG_NOSIGNAL
		}
		r.submissions[(first+uint32(i))%maxBatchedCalls] = uringSubmission{
			op:     op,
			flags:  flags,
			fd:     c.fd,
			index:  uint64(i),
			addr:   c.bufferAddress(),
			length: uint32(len(c.buf)),
		}
		c.result = resultRetry
	}
	atomic.StoreUint32(r.sqTail, first+uint32(len(calls)))
	_, _, e := syscall.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), uintptr(len(calls)), 0, 0, 0, 0)
	*r.sqTail = atomic.LoadUint32(r.sqHead)
	if e != 0 {
		err = os.NewSyscallError("io_uring_enter", e)
	}
	return int(*r.sqTail - first), err
}

func (r *uringQueue) collect(calls []socketCall) int {
	first, end := *r.cqHead, atomic.LoadUint32(r.cqTail)
	for at := first; at != end; at++ {
		done := &r.completions[at%(2*maxBatchedCalls)]
		calls[done.index].setResult(done.result)
	}
	atomic.StoreUint32(r.cqHead, end)
	return int(end - first)
}

func (r *uringQueue) wait() {
	_, _, _ = syscall.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), 0, 1, enterGetEvents, 0, 0)
}

func (r *uringQueue) close() {
	for _, b := range r.mapped {
		_ = unix.Munmap(b)
	}
	_ = unix.Close(r.fd)
}
