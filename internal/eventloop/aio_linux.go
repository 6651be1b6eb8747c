package eventloop

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Numbers of linux/aio_abi.h and fs/aio.c, which package unix lacks.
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

// aioHeader is struct aio_ring, which the events follow. The kernel maps it into the process, and its address names the context.
type aioHeader struct {
	_, eventCount        uint32
	head, tail           uint32
	magic, _             uint32
	incompatibleFeatures uint32
	length               uint32
}

// isOfLinux is false under gVisor, which leaves the header zero. It runs each call on a goroutine of its own, so a trial alone could
// pass by chance.
func (h *aioHeader) isOfLinux() bool {
	return h.magic == aioMagic && h.incompatibleFeatures == 0 && uintptr(h.length) == unsafe.Sizeof(*h)
}

// aio is the callQueue of io_submit(2). Linux makes a call on a socket inside io_submit, just as it makes read(2) or write(2). So the
// socket must be non-blocking, and a write to a closed one raises SIGPIPE, which Go's runtime ignores (docs/dev/decisions/0117-aio.md).
type aio struct {
	context  *aioHeader
	events   []aioEvent
	requests [ringSize]aioRequest
	pointers [ringSize]*aioRequest
}

// newAIO fails where the kernel or a sandbox refuses, and with EAGAIN where fs.aio-max-nr is used up.
func newAIO() (callQueue, error) {
	a := new(aio)
	if _, _, e := syscall.Syscall(unix.SYS_IO_SETUP, ringSize, uintptr(unsafe.Pointer(&a.context)), 0); e != 0 {
		return nil, os.NewSyscallError("io_setup", e)
	}
	if a.context == nil || !a.context.isOfLinux() {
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

// submit implements callQueue. The kernel stops at the first call that it cannot take, and forgets the rest.
func (a *aio) submit(calls []transfer) (int, error) {
	for i := range calls {
		c := &calls[i]
		op := uint16(aioRead)
		if c.send {
			op = aioWrite
		}
		a.requests[i] = aioRequest{index: uint64(i), op: op, fd: c.fd, addr: c.address(), length: uint64(len(c.b))}
		c.result = notMade
	}
	taken, _, e := syscall.RawSyscall6(unix.SYS_IO_SUBMIT, uintptr(unsafe.Pointer(a.context)), uintptr(len(calls)), uintptr(unsafe.Pointer(&a.pointers)), 0, 0, 0)
	if e != 0 {
		return 0, os.NewSyscallError("io_submit", e)
	}
	return int(taken), nil
}

// collect implements callQueue. The kernel lets a process take the events itself, which saves a call of io_getevents.
func (a *aio) collect(calls []transfer) (ended int) {
	at, end := a.context.head, atomic.LoadUint32(&a.context.tail)
	for at != end {
		done := &a.events[at]
		calls[done.index].finish(int32(done.result))
		ended++
		at++
		if int(at) == len(a.events) {
			at = 0
		}
	}
	atomic.StoreUint32(&a.context.head, end)
	return ended
}

func (*aio) wait() { _, _, _ = syscall.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }

// close blocks for some tens of milliseconds, in which the kernel waits for RCU grace periods. The end of the process would do the same.
func (a *aio) close() {
	context := uintptr(unsafe.Pointer(a.context))
	a.context, a.events = nil, nil // The collector must not find pointers to memory that is unmapped.
	_, _, _ = syscall.Syscall(unix.SYS_IO_DESTROY, context, 0, 0)
}
