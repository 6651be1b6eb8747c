package eventloop

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"fencepost/internal/monotime"

	"golang.org/x/sys/unix"
)

const (
	defaultKind = Epoll

	// rawWait is how long a busy loop waits without telling the Go scheduler. While it does, sysmon has nothing to retake
	// and no other thread is woken; it is below the 10 ms after which sysmon would send a preemption signal. A
	// stop-the-world gets through because its signals, one each 100 us, interrupt the wait. A calm loop parks or uses waitBlocked instead.
	rawWait = 8 * time.Millisecond

	// yieldEvery is how often a busy loop passes through the Go scheduler. After 10 ms without that, sysmon preempts it, which
	// costs a signal and wakes other threads.
	yieldEvery = 2 * time.Millisecond

	// Sockets are watched edge-triggered, so a pause changes nothing in the kernel. EPOLLOUT is added when bytes are first queued.
	watched = unix.EPOLLIN | unix.EPOLLRDHUP | 1<<31 // EPOLLET, which unix has as a negative number

	batchSize = 256
)

// epoll is the poller of an Epoll loop.
type epoll struct {
	l     *loop
	fd    int
	table []*Conn // by descriptor
	batch [batchSize]unix.EpollEvent
	n, at int // batch[at:n] is still to be worked off

	pace    pace
	parking *netpollWaiter // nil in a group of several loops
	yielded monotime.Time

	// wakeMu guards wfd against a wake that comes when the loop has ended and the number may belong to somebody else.
	wakeMu sync.Mutex
	wfd    int // -1 when closed
}

func newEpoll(l *loop) (*epoll, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	wfd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		unix.Close(fd)
		return nil, os.NewSyscallError("eventfd", err)
	}
	p := &epoll{l: l, fd: fd, wfd: wfd}
	if err := p.ctl(unix.EPOLL_CTL_ADD, wfd, unix.EPOLLIN, 0); err != nil {
		p.close()
		return nil, err
	}
	if l.opt.Loops == 1 {
		p.parking, _ = newNetpollWaiter(p) // it only saves time
	}
	return p, nil
}

// ctl changes what is watched. gen is 0 for everything that is not a connection.
func (p *epoll) ctl(op, fd int, ev, gen uint32) error {
	e := unix.EpollEvent{Events: ev, Fd: int32(fd), Pad: int32(gen)}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(p.fd, op, fd, &e))
}

func (p *epoll) wake() {
	p.wakeMu.Lock()
	defer p.wakeMu.Unlock()
	if p.wfd >= 0 {
		one := uint64(1)
		syscall.RawSyscall(unix.SYS_WRITE, uintptr(p.wfd), uintptr(unsafe.Pointer(&one)), 8)
	}
}

func (p *epoll) wait(mayBlock bool) int {
	now := p.l.clock.now
	parks := p.parking != nil && p.parking.isAttached
	busy := p.pace.step(now, p.n > 0, parks)
	p.n, p.at = 0, 0
	if (parks || !busy) && p.waitCalmly(mayBlock, busy) {
		return p.n
	}
	if now.Sub(p.yielded) >= yieldEvery {
		p.yielded = now
		p.l.publish() // The next wait ends after rawWait at the latest, so the counters are never much older than that.
		goyield()
	}
	timeout := time.Duration(0)
	if mayBlock {
		timeout = p.l.untilTimer(now) // The length of the turn makes no difference that is worth a look at the clock.
	}
	if timeout < 0 || timeout > rawWait {
		timeout = rawWait
	}
	p.waitRaw(timeout)
	return p.n
}

// waitCalmly gives the processor away for the wait. It reports false if it has not waited.
func (p *epoll) waitCalmly(mayBlock, busy bool) bool {
	p.l.publish()
	timeout := time.Duration(0)
	if mayBlock {
		timeout = p.l.untilTimer(monotime.Now())
	}
	if p.parking != nil && p.parking.wait(p.l.clock.now, timeout, busy) {
		return true
	}
	if busy || timeout == 0 {
		return false
	}
	if n, e := waitBlocked(p.fd, p.batch[:], millis(timeout)); e == 0 {
		p.n = n
	}
	return true
}

// waitRaw waits without telling the scheduler, and reports whether there are events.
func (p *epoll) waitRaw(timeout time.Duration) bool {
	if n, _, e := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(p.fd), uintptr(unsafe.Pointer(&p.batch[0])), batchSize, millis(timeout), 0, 0); e == 0 {
		p.n = int(n)
	}
	return p.n > 0
}

// millis rounds up, so that a timer does not make the loop spin through its last millisecond.
func millis(d time.Duration) uintptr {
	if d < 0 {
		return ^uintptr(0)
	}
	return uintptr(min((d+time.Millisecond-1)/time.Millisecond, 1<<30))
}

func (p *epoll) next() (*Conn, events) {
	for p.at < p.n {
		e := &p.batch[p.at]
		p.at++
		fd, gen := int(e.Fd), uint32(e.Pad)
		if gen == 0 {
			p.special(fd)
			continue
		}
		c := p.table[fd]
		if c == nil || c.gen != gen {
			// Closed or handed on earlier in this batch; its number may belong to another connection by now.
			p.l.count.StaleEvents++
			continue
		}
		ev := events(e.Events) & (evReadable | evWritable)
		if e.Events&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
			ev |= evHangup
		}
		return c, ev
	}
	return nil, 0
}

// special handles the events of what is not a connection.
func (p *epoll) special(fd int) {
	if fd == p.wfd {
		var n uint64
		syscall.RawSyscall(unix.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&n)), 8)
		p.l.count.Wakeups++
		return
	}
	if p.parking != nil && fd == p.parking.timerFD {
		return // edge-triggered, so it need not be read
	}
	for _, a := range p.l.acceptors {
		if a := a.(*fdAcceptor); a.fd == fd {
			a.ready()
			return
		}
	}
	p.l.count.StaleEvents++
}

func (p *epoll) add(c *Conn) error {
	if c.stream != nil {
		return errForeign
	}
	if p.fd < 0 {
		return errStopped
	}
	if grow := int(c.fd) + 1 - len(p.table); grow > 0 {
		p.table = append(p.table, make([]*Conn, grow+len(p.table)/4+64)...)
	}
	if err := p.ctl(unix.EPOLL_CTL_ADD, int(c.fd), interest(c), c.gen); err != nil {
		return err
	}
	p.table[c.fd] = c
	return nil
}

func interest(c *Conn) uint32 {
	if c.has(watchesOut) {
		return watched | unix.EPOLLOUT
	}
	return watched
}

func (p *epoll) rewatch(c *Conn) error {
	return p.ctl(unix.EPOLL_CTL_MOD, int(c.fd), interest(c), c.gen)
}

func (p *epoll) remove(c *Conn) { p.ctl(unix.EPOLL_CTL_DEL, int(c.fd), 0, 0) }

func (p *epoll) forget(c *Conn) { p.table[c.fd] = nil }

func (p *epoll) close() {
	p.wakeMu.Lock()
	defer p.wakeMu.Unlock()
	if p.parking != nil {
		p.parking.close()
	}
	unix.Close(p.wfd)
	unix.Close(p.fd)
	p.wfd, p.fd = -1, -1
}

// fdSocket takes the descriptor of nc out of Go's netpoller. nc is closed in any case.
func fdSocket(nc net.Conn) (*socket, error) {
	defer nc.Close()
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("eventloop: no descriptor in a %T", nc)
	}
	fd, err := dupFD(sc)
	if err != nil {
		return nil, err
	}
	s := &socket{fd: int32(fd), unix: isUnix(nc.LocalAddr()), remote: addrPort(nc.RemoteAddr())}
	// Go's sockets are non-blocking already unless somebody asked for their File.
	if err := unix.SetNonblock(fd, true); err != nil {
		s.Close()
		return nil, os.NewSyscallError("fcntl", err)
	}
	if !s.unix {
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1); err != nil {
			s.Close()
			return nil, os.NewSyscallError("setsockopt", err)
		}
	}
	return s, nil
}

func dupFD(sc syscall.Conn) (fd int, err error) {
	rc, err := sc.SyscallConn()
	if err != nil {
		return -1, err
	}
	var dupErr error
	err = rc.Control(func(old uintptr) {
		fd, dupErr = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0)
	})
	if err = errors.Join(err, os.NewSyscallError("fcntl", dupErr)); err != nil {
		return -1, err
	}
	return fd, nil
}
