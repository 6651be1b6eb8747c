package eventloop

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newCallQueue returns the queue of an IOUring or AIO loop, if it has passed a trial.
func newCallQueue(kind Kind) (callQueue, error) {
	open := newRing
	if kind == AIO {
		open = newAIO
	}
	queue, err := open()
	if err != nil {
		return nil, err
	}
	if err := prove(queue); err != nil {
		queue.close()
		return nil, err
	}
	return queue, nil
}

// proofBytes is where prove reads and writes: no stack, which could move. Its first byte is only read.
var proofBytes [2]byte

// prove tries what a bundler relies on: that a read of an empty socket ends at once, and that calls are made in their order. A sandbox may
// also allow a queue and forbid its use.
func prove(queue callQueue) error {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	defer func() { _, _ = unix.Close(fds[0]), unix.Close(fds[1]) }()
	read := transfer{fd: int32(fds[0]), b: proofBytes[1:]}
	calls := []transfer{read, {send: true, fd: int32(fds[1]), b: proofBytes[:1]}, read}
	taken, err := queue.submit(calls)
	if err != nil {
		return err
	}
	if done := queue.collect(calls); taken != len(calls) || done != taken {
		return errors.New("the kernel leaves calls unfinished")
	}
	if got := [...]int32{calls[0].result, calls[1].result, calls[2].result}; got != [...]int32{notMade, 1, 1} {
		return fmt.Errorf("the kernel does not read and write sockets in order: results %d", got)
	}
	return nil
}

// address is that of the buffer, as the kernel takes it.
func (c *transfer) address() uint64 { return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(c.b)))) }

// finish takes the kernel's result, unless that is an error which says nothing about the socket.
func (c *transfer) finish(result int32) {
	if e := syscall.Errno(-result); e != unix.EINTR && e != unix.ENOMEM {
		c.result = result
	}
}
