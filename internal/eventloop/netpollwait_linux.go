package eventloop

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"fencepost/internal/monotime"

	"golang.org/x/sys/unix"
)

// rawAnswerWait sets two limits for a loop that has woken from Go's network poller. It is how long the loop waits in waitRaw for a server's
// answer. It is also how long the loop may run before another thread must watch the network for the rest of the process.
const rawAnswerWait = 2 * time.Millisecond

// maxConnsForNetpoll is the most connections with which a loop may begin to wait in Go's network poller. The kernel checks each connection
// when the loop's epoll instance is added to another epoll instance, which takes half a millisecond for this many.
const maxConnsForNetpoll = 1024

// netpollWaiter lets a calm loop, meaning one with few wake-ups (see pace), wait in Go's network poller. The thread that wakes in the
// poller runs the loop and leaves the runtime's sysmon thread asleep. Each return from waitBlocked, in contrast, wakes sysmon several times
// (docs/dev/decisions/0009-stop-the-world.md).
type netpollWaiter struct {
	poller *epoll

	// outerEpoll is an epoll instance that Go's poller watches. It contains the loop's epoll instance only while the loop is calm, because
	// each event of a busy loop would wake another thread.
	outerEpoll   *os.File
	outerEpollFD int
	isAttached   bool
	raw          syscall.RawConn
	pollOnce     func(uintptr) bool
	pollCount    int // calls of pollOnce during the latest park

	// timerFD is a timerfd that the loop's epoll instance watches. A read deadline on outerEpoll would be a Go timer instead, which wakes
	// two more threads.
	timerFD       int
	timerDeadline monotime.Time

	netpollMayBeUnwatched bool // possibly no thread has watched Go's network poller since wokeAt
	wokeAt                monotime.Time
}

func newNetpollWaiter(p *epoll) (*netpollWaiter, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	_ = unix.SetNonblock(fd, true) // otherwise Go's poller does not watch the file, and SetReadDeadline fails
	k := &netpollWaiter{poller: p, outerEpollFD: fd, outerEpoll: os.NewFile(uintptr(fd), "epoll")}
	k.pollOnce = func(uintptr) bool { k.pollCount++; return p.waitRaw(0) }
	k.timerFD, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		k.outerEpoll.Close()
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	k.raw, err = k.outerEpoll.SyscallConn()
	if err = errors.Join(err, k.outerEpoll.SetReadDeadline(time.Time{}), p.ctl(unix.EPOLL_CTL_ADD, k.timerFD, watched, 0)); err != nil {
		k.close()
		return nil, err
	}
	return k, nil
}

// wait waits for the loop's events in Go's network poller, if the loop is calm. It reports false if it has not waited.
func (k *netpollWaiter) wait(now monotime.Time, timeout time.Duration, busy bool) bool {
	// Only a process's single loop may park. While this loop runs with Go's poller unwatched, no thread would wake a second loop.
	calm := !busy && epollLoops.n.Load() == 1 && (k.isAttached || len(k.poller.l.conns) <= maxConnsForNetpoll)
	long := k.netpollMayBeUnwatched && now.Sub(k.wokeAt) >= rawAnswerWait
	waits := k.setAttached(calm) && calm && timeout != 0 && k.armTimer(now, timeout)
	if waits {
		asked := k.poller.l.asked
		k.poller.l.asked = false
		answered := asked && k.netpollMayBeUnwatched && !long && k.poller.waitRaw(rawAnswerWait)
		if !answered && k.park() {
			k.netpollMayBeUnwatched = true
			k.wokeAt = monotime.Now()
			long = false
		}
		if k.poller.n == 1 && int(k.poller.batch[0].Fd) == k.timerFD {
			k.poller.n = 0 // timer events do not count towards making the loop busy
		}
	}
	if k.netpollMayBeUnwatched && (long || !calm) {
		k.netpollMayBeUnwatched = false
		wakeRuntime()
	}
	return waits
}

// park waits in Go's network poller until the loop has events. It reports false if events were ready without waiting.
func (k *netpollWaiter) park() (slept bool) {
	k.pollCount = 0
	_ = k.raw.Read(k.pollOnce) // fails only when outerEpoll is closed
	return k.pollCount > 1
}

// setAttached adds the loop's epoll instance to outerEpoll if its argument is true, and removes it otherwise. It reports whether it has
// succeeded.
func (k *netpollWaiter) setAttached(open bool) bool {
	op := unix.EPOLL_CTL_DEL
	if open {
		op = unix.EPOLL_CTL_ADD
	}
	if open != k.isAttached && unix.EpollCtl(k.outerEpollFD, op, k.poller.fd, &unix.EpollEvent{Events: unix.EPOLLIN}) == nil {
		k.isAttached = open
	}
	return k.isAttached == open
}

// armTimer sets timerFD for the loop's next timer, and reports whether timerFD will end the wait in time. An earlier deadline that is
// already set is kept, because waking early only costs a turn of the loop. Like epoll's timeout, the deadline is up to a millisecond late,
// and other timers may become due in that time.
func (k *netpollWaiter) armTimer(now monotime.Time, timeout time.Duration) bool {
	if timeout < 0 {
		return true
	}
	const step = monotime.Time(time.Millisecond)
	at := (k.poller.l.timers.heap[0].when/step + 1) * step
	if now < k.timerDeadline && k.timerDeadline <= at {
		return true
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(at.Sub(monotime.Now()), 1)))}
	// This avoids unix.TimerfdSettime, because the scheduler's bookkeeping for a system call would wake sysmon.
	if _, _, e := syscall.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(k.timerFD), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0); e != 0 {
		return false
	}
	k.timerDeadline = at
	return true
}

func (k *netpollWaiter) close() {
	k.outerEpoll.Close()
	_ = unix.Close(k.timerFD)
}
