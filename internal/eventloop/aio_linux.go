package eventloop

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants from linux/aio_abi.h and fs/aio.c, which package unix lacks.
const (
	aioRead  = 0
	aioWrite = 1
	aioMagic = 0xa10a10a1
)

// aioRequest is struct iocb.
type aioRequest struct {
	index        uint64
	_            [2]uint32
	op, _        uint16
	fd           int32
	addr, length uint64
	_            [3]uint64
}

// aioEvent is struct io_event.
type aioEvent struct {
	index, _  uint64
	result, _ int64
}

// aioHeader is struct aio_ring. The kernel maps it into the process, followed by the events. Its address is the ID of the AIO context.
type aioHeader struct {
	_, eventCount        uint32
	head, tail           uint32
	magic, _             uint32
	incompatibleFeatures uint32
	length               uint32
}

// isNativeLinux reports whether the header was filled in by a real Linux kernel. gVisor leaves the header zero. gVisor runs each call on a
// separate goroutine, so selfTestQueue alone could pass there by chance.
func (h *aioHeader) isNativeLinux() bool {
	return h.magic == aioMagic && h.incompatibleFeatures == 0 && uintptr(h.length) == unsafe.Sizeof(*h)
}

// aioQueue is the syscallQueue that uses io_submit(2). Linux performs a read or write of a socket synchronously inside io_submit, just like
// read(2) or write(2). The socket must therefore be non-blocking. A write to a closed socket raises SIGPIPE, which Go's runtime ignores
// (docs/dev/decisions/0117-aio.md).
type aioQueue struct {
	context  *aioHeader
	events   []aioEvent
	requests [maxBatchedCalls]aioRequest
	pointers [maxBatchedCalls]*aioRequest
}

// newAIOQueue fails if the kernel or a sandbox refuses AIO or only emulates it. It fails with EAGAIN if fs.aio-max-nr is used up.
func newAIOQueue() (syscallQueue, error) {
	a := new(aioQueue)
	if _, _, e := syscall.Syscall(unix.SYS_IO_SETUP, maxBatchedCalls, uintptr(unsafe.Pointer(&a.context)), 0); e != 0 {
		return nil, os.NewSyscallError("io_setup", e)
	}
	if a.context == nil || !a.context.isNativeLinux() {
		a.close()
		return nil, errors.New("io_submit is emulated, so it may finish calls late")
	}
	firstEvent := (*aioEvent)(unsafe.Add(unsafe.Pointer(a.context), a.context.length))
	a.events = unsafe.Slice(firstEvent, a.context.eventCount)
	for i := range a.pointers {
		a.pointers[i] = &a.requests[i]
	}
	return a, nil
}

// submit implements syscallQueue. The kernel stops at the first call that it cannot accept, and ignores the remaining calls.
func (a *aioQueue) submit(calls []socketCall) (int, error) {
	for i := range calls {
		c := &calls[i]
		op := uint16(aioRead)
		if c.isWrite {
			op = aioWrite
		}
		a.requests[i] = aioRequest{index: uint64(i), op: op, fd: c.fd, addr: c.bufferAddress(), length: uint64(len(c.buf))}
		c.result = resultRetry
	}
	taken, _, e := syscall.RawSyscall6(unix.SYS_IO_SUBMIT, uintptr(unsafe.Pointer(a.context)), uintptr(len(calls)), uintptr(unsafe.Pointer(&a.pointers)), 0, 0, 0)
	if e != 0 {
		return 0, os.NewSyscallError("io_submit", e)
	}
	return int(taken), nil
}

// collect implements syscallQueue. It reads the events directly from the mapped ring, which the kernel allows and which saves a call of
// io_getevents.
func (a *aioQueue) collect(calls []socketCall) (ended int) {
	at, end := a.context.head, atomic.LoadUint32(&a.context.tail)
	for at != end {
		done := &a.events[at]
		calls[done.index].setResult(int32(done.result))
		ended++
		at++
		if int(at) == len(a.events) {
			at = 0
		}
	}
	atomic.StoreUint32(&a.context.head, end)
	return ended
}

func (*aioQueue) wait() { _, _, _ = syscall.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }

// close blocks for some tens of milliseconds, while the kernel waits for RCU grace periods. Without close, the process would wait just as
// long when it exits.
func (a *aioQueue) close() {
	context := uintptr(unsafe.Pointer(a.context))
	a.context, a.events = nil, nil // The garbage collector must not find pointers to unmapped memory.
	_, _, _ = syscall.Syscall(unix.SYS_IO_DESTROY, context, 0, 0)
}
