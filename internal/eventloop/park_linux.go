package eventloop

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"fencepost/internal/mono"

	"golang.org/x/sys/unix"
)

// answerWait is how long a loop that has left Go's network poller waits raw for a server's answer, and how long it goes on before another
// thread has to watch the network for the rest of the process.
const answerWait = 2 * time.Millisecond

// maxParked bounds the connections of a loop that begins to park: the kernel checks each when their epoll instance is put into another,
// which takes half a millisecond for these.
const maxParked = 1024

// parking lets a calm loop wait in Go's network poller. The thread that wakes there runs the loop and leaves sysmon asleep, whereas each return
// from waitBlocked wakes it several times (docs/dev/decisions/0009-stop-the-world.md).
type parking struct {
	p *epoll

	// gate is an epoll instance that Go's poller watches. It contains the loop's own only while the loop is calm: each event of a
	// busy one would wake another thread.
	gate   *os.File
	gateFD int
	open   bool
	raw    syscall.RawConn
	ready  func(uintptr) bool
	looks  int // calls of ready

	// alarm is a timerfd among the loop's descriptors. A deadline on gate would be a Go timer, which wakes two more threads.
	alarm   int
	alarmAt mono.Time

	alone bool // perhaps no thread has watched the network since woke
	woke  mono.Time
}

func newParking(p *epoll) (*parking, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	_ = unix.SetNonblock(fd, true) // else os does not watch it, and SetReadDeadline fails
	k := &parking{p: p, gateFD: fd, gate: os.NewFile(uintptr(fd), "epoll")}
	k.ready = func(uintptr) bool { k.looks++; return p.waitRaw(0) }
	if k.alarm, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC); err != nil {
		k.gate.Close()
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	k.raw, err = k.gate.SyscallConn()
	if err = errors.Join(err, k.gate.SetReadDeadline(time.Time{}), p.ctl(unix.EPOLL_CTL_ADD, k.alarm, watched, 0)); err != nil {
		k.close()
		return nil, err
	}
	return k, nil
}

// wait reports false if it has not waited.
func (k *parking) wait(now mono.Time, timeout time.Duration, busy bool) bool {
	// Another loop of the process would have nobody to wake it while this one is alone.
	calm := !busy && epollLoops.n.Load() == 1 && (k.open || len(k.p.l.conns) <= maxParked)
	long := k.alone && now.Sub(k.woke) >= answerWait
	waits := k.setGate(calm) && calm && timeout != 0 && k.setAlarm(now, timeout)
	if waits {
		asked := k.p.l.asked
		k.p.l.asked = false
		answered := asked && k.alone && !long && k.p.waitRaw(answerWait)
		if !answered && k.park() {
			k.alone, k.woke, long = true, mono.Now(), false
		}
		if k.p.n == 1 && int(k.p.batch[0].Fd) == k.alarm {
			k.p.n = 0 // timers make no loop busy
		}
	}
	if k.alone && (long || !calm) {
		k.alone = false
		wakeRuntime()
	}
	return waits
}

// park waits for events. It reports false if they were there at once.
func (k *parking) park() (slept bool) {
	k.looks = 0
	_ = k.raw.Read(k.ready) // fails only when gate is closed
	return k.looks > 1
}

// setGate reports whether it has succeeded.
func (k *parking) setGate(open bool) bool {
	op := unix.EPOLL_CTL_DEL
	if open {
		op = unix.EPOLL_CTL_ADD
	}
	if open != k.open && unix.EpollCtl(k.gateFD, op, k.p.fd, &unix.EpollEvent{Events: unix.EPOLLIN}) == nil {
		k.open = open
	}
	return k.open == open
}

// setAlarm reports whether the alarm will end the wait in time. One that is early only costs a turn, so it stays.
// Like epoll's timeout it is up to a millisecond late, in which other timers become due.
func (k *parking) setAlarm(now mono.Time, timeout time.Duration) bool {
	if timeout < 0 {
		return true
	}
	const step = mono.Time(time.Millisecond)
	at := (k.p.l.timers.heap[0].when/step + 1) * step
	if now < k.alarmAt && k.alarmAt <= at {
		return true
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(at.Sub(mono.Now()), 1)))}
	// Not unix.TimerfdSettime: the scheduler's bookkeeping would wake sysmon.
	if _, _, e := syscall.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(k.alarm), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0); e != 0 {
		return false
	}
	k.alarmAt = at
	return true
}

func (k *parking) close() {
	k.gate.Close()
	_ = unix.Close(k.alarm)
}
