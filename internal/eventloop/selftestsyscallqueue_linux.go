package eventloop

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newSyscallQueue returns a queue for an IOUring or AIO loop. It fails unless the queue passes selfTestQueue.
func newSyscallQueue(kind Kind) (syscallQueue, error) {
	open := newUringQueue
	if kind == AIO {
		open = newAIOQueue
	}
	queue, err := open()
	if err != nil {
		return nil, err
	}
	if err := selfTestQueue(queue); err != nil {
		queue.close()
		return nil, err
	}
	return queue, nil
}

// selfTestBuffer is the buffer for the reads and the write of selfTestQueue. It is global because a stack could move. Its first byte is
// never modified.
var selfTestBuffer [2]byte

// selfTestQueue checks the behaviour that a syscallBatcher relies on: a read of an empty socket ends at once, and calls are made in order.
// It also detects a sandbox that allows creating a queue but forbids using it.
func selfTestQueue(queue syscallQueue) error {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socketpair", err)
	}
	defer func() { _, _ = unix.Close(fds[0]), unix.Close(fds[1]) }()
	read := socketCall{fd: int32(fds[0]), buf: selfTestBuffer[1:]}
	calls := []socketCall{read, {isWrite: true, fd: int32(fds[1]), buf: selfTestBuffer[:1]}, read}
	taken, err := queue.submit(calls)
	if err != nil {
		return err
	}
	if done := queue.collect(calls); taken != len(calls) || done != taken {
		return errors.New("the kernel leaves calls unfinished")
	}
	if got := [...]int32{calls[0].result, calls[1].result, calls[2].result}; got != [...]int32{resultRetry, 1, 1} {
		return fmt.Errorf("the kernel does not read and write sockets in order: results %d", got)
	}
	return nil
}

// bufferAddress returns the address of the call's buffer, in the form that the kernel takes.
func (c *socketCall) bufferAddress() uint64 {
	return uint64(uintptr(unsafe.Pointer(unsafe.SliceData(c.buf))))
}

// setResult stores the kernel's result. It ignores EINTR and ENOMEM, which say nothing about the socket, so that the result stays
// resultRetry.
func (c *socketCall) setResult(result int32) {
	if e := syscall.Errno(-result); e != unix.EINTR && e != unix.ENOMEM {
		c.result = result
	}
}
