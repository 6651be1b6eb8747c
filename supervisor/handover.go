package supervisor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"

	"fencepost/actors/admin"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// A successor (-R) connects to a Unix socket beside the clients' and gets copies of the listening sockets. Both processes accept until the
// successor confirms that it serves; then the predecessor ends as on SIGTERM. A successor that fails changes nothing. Decision 0022.

const (
	handoverLimit = time.Minute            // for a successor to start
	maxHanded     = 250                    // sockets; the kernel passes 253 at most
	handshakeTime = 100 * time.Millisecond // for TCP handshakes under way to reach accept
	loginsLimit   = 5 * time.Second        // for logins under way
)

// A successor confirms with one of these bytes.
const (
	tookSockets byte = 1
	tookService byte = 2 // It is also the service's main process.
)

// Inherited are listening sockets of another process. The zero value has none.
type Inherited struct {
	Listeners []net.Listener
	// Activated: they are the service manager's, and take the place of the addresses for clients in the settings.
	Activated bool
	// Serving is called when this process serves, before its predecessor is told to end. It makes this process the main one of their
	// service. It is nil if they share no service.
	Serving     func()
	predecessor *net.UnixConn
}

// HasPredecessor reports whether a running process serves on the sockets until this one has started.
func (in *Inherited) HasPredecessor() bool { return in.predecessor != nil }

// take removes and returns a predecessor's socket for an address of the settings; nil if there is none.
func (in *Inherited) take(network, addr string) net.Listener {
	i := slices.IndexFunc(in.Listeners, func(ln net.Listener) bool {
		has, ok := ln.Addr().(*net.TCPAddr)
		if !ok || network != "tcp" {
			return ln.Addr().String() == addr
		}
		want, err := net.ResolveTCPAddr(network, addr)
		return err == nil && has.Port == want.Port && (has.IP.Equal(want.IP) || has.IP.IsUnspecified() && (want.IP == nil || want.IP.IsUnspecified()))
	})
	if i < 0 || in.Activated {
		return nil
	}
	ln := in.Listeners[i]
	in.Listeners = slices.Delete(in.Listeners, i, i+1)
	return ln
}

func offerPath(f *config.Fencepost) string {
	return fmt.Sprintf("%s/.s.FENCE.%d", f.UnixSocketDir, f.ListenPort)
}

// TakeOver asks the running process with these settings for its sockets. Without such a process it returns none.
func TakeOver(f *config.Fencepost) (in Inherited, err error) {
	if f.UnixSocketDir == "" {
		return in, errors.New("unix_socket_dir must be set")
	}
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: offerPath(f)})
	if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) {
		return in, nil
	} else if err != nil {
		return in, err
	}
	if err := checkPredecessorTakesRequests(f); err != nil {
		return in, errors.Join(err, c.Close())
	}
	if in.Listeners, err = receiveSockets(c); err != nil {
		return in, errors.Join(err, c.Close())
	}
	in.predecessor = c
	return in, nil
}

// checkPredecessorTakesRequests fails unless the running process has a socket for requests. Without one, its clients would go on writing
// during a switchover, and this process would not learn of its failovers.
func checkPredecessorTakesRequests(f *config.Fencepost) error {
	names, err := socketsWithPrefix(offerPath(f) + ".")
	canTell := knowsPeers && err == nil
	if canTell && !slices.ContainsFunc(names, hasKnownSuffix) {
		return errors.New("the running process is too old, or its unix_socket_dir is longer than 77 bytes: stop that process, and then start this one")
	}
	return nil
}

func receiveSockets(c *net.UnixConn) (all []net.Listener, err error) {
	if !sameUser(c) {
		return nil, errors.New("the running process belongs to another user")
	}
	_ = c.SetReadDeadline(time.Now().Add(handoverLimit)) // the read reports a closed socket
	oob := make([]byte, unix.CmsgSpace(4*maxHanded))
	_, n, _, _, err := c.ReadMsgUnix(make([]byte, 1), oob)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(oob[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.New("the running process sent no sockets: it is ending")
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	for _, fd := range fds {
		file := os.NewFile(uintptr(fd), "inherited")
		ln, failed := net.FileListener(file)
		all, err = append(all, ln), errors.Join(err, failed, file.Close())
	}
	return all, err
}

// offerSockets releases the predecessor, if any, and waits for a successor on a goroutine that sockets.close ends.
func offerSockets(s *Fencepost) {
	b, f, in := s.sockets, &s.Config().Fencepost, &s.parts.Inherited
	if in.predecessor != nil {
		for _, ln := range in.Listeners { // the settings name them no longer
			_ = ln.Close()
		}
		took := tookSockets
		if in.Serving != nil {
			in.Serving()
			took = tookService
		}
		_ = in.predecessor.SetDeadline(time.Now().Add(handoverLimit))
		_, _ = in.predecessor.Write([]byte{took}) // it may have ended by itself
		name := make([]byte, maxPassedBack)
		if n, _ := in.predecessor.Read(name); n > 0 { // it has let go of offerPath
			b.predecessor.socket.Store(&net.UnixAddr{Name: string(name[:n])})
			_, _ = in.predecessor.Read(name) // and of admin_http
		}
		_ = in.predecessor.Close()
		b.foreign.Store(false)
	}
	if f.UnixSocketDir == "" || in.Activated {
		return
	}
	path := offerPath(f)
	_ = os.Remove(path) // the listen reports a file that stays
	offer, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		s.log.Warn().Err(err).Msg("a successor cannot take the sockets over")
		return
	}
	offer.SetUnlinkOnClose(false)
	b.offer = offer
	b.offerInode, _ = os.Lstat(path)
	guard.GoRestartOnPanic(s.stopped, func() { acceptEach(offer, func(c *net.UnixConn) { handOver(s, c) }) })
}

func handOver(s *Fencepost, c *net.UnixConn) {
	defer c.Close()
	if !sameUser(c) || s.Draining() {
		return
	}
	b := s.sockets
	shared := b.shared.Load()
	err := c.SetDeadline(time.Now().Add(handoverLimit))
	if err == nil {
		b.copies.use(func(fds []int) {
			// From here on, an end of this process leaves the sockets and their file as they are.
			b.foreign.Store(true)
			b.shared.Store(true)
			if s.Draining() {
				fds = nil // stopAccepting may have put its filter on them
			}
			_, _, err = c.WriteMsgUnix([]byte{1}, unix.UnixRights(fds...), nil)
		})
	}
	took := make([]byte, 1)
	if err == nil {
		_, err = c.Read(took)
	}
	if err != nil {
		b.foreign.Store(false)
		b.shared.Store(shared)
		s.log.Warn().Err(err).Msg("a successor did not start; this process goes on")
		return
	}
	if took[0] == tookService && s.parts.Superseded != nil {
		s.parts.Superseded()
	}
	s.log.Info().Msg("a successor has taken the sockets over")
	b.replaced.Store(true)
	_ = b.offer.Close()
	takeCancelsBack(s, c)
	b.leaveHTTP()
	if s.Draining() {
		return // a second order would cut the drain short
	}
	if s.Config().Fencepost.Sigterm == config.SigtermWaitForClients {
		s.Shutdown(admin.ShutdownWaitForClients)
	} else {
		s.Shutdown(admin.ShutdownWaitForServers)
	}
}

// leaveHTTP closes admin_http, so that a load balancer's checks reach only the successor.
func (b *sockets) leaveHTTP() { b.stopHTTP(time.Second) }

// stopHTTP cuts off the requests that are still running after patience.
func (b *sockets) stopHTTP(patience time.Duration) {
	if b.http == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_ = b.http.Stop(ctx)
}

// stopAccepting closes the listening sockets that new clients should not reach any more.
func stopAccepting(s *Fencepost) {
	b := s.sockets
	if !b.foreign.Load() {
		// With so_reuseport a socket has a queue of its own, which its close resets. So the queue runs empty first.
		b.copies.use(func(fds []int) { emptyQueues(fds[:min(len(b.tcp), len(fds))], s.log) })
	}
	b.copies.close()
	yieldPort(s)
}

// yieldPort has the listener close its sockets, if it has not done so yet. It reports whether a client is still logging in.
func yieldPort(s *Fencepost) (hasLogins bool) {
	greeting := make(chan int, 1)
	s.system.Root.Send(s.tree.listener, yield{greeting})
	select {
	case n := <-greeting:
		return n+s.tree.frontendDeps.Lobby.Len() > 0
	case <-time.After(loginsLimit):
		return true
	}
}

// emptyQueues keeps new connections from listening sockets, and waits until the loop has accepted the queued ones.
func emptyQueues(fds []int, log zerolog.Logger) {
	if err := ignoreConnects(fds); err != nil {
		log.Warn().Err(err).Msg("the close of the shared port may reset a connection; net.ipv4.tcp_migrate_req = 1 prevents that")
		return
	}
	var queues []unix.PollFd
	for _, fd := range fds {
		queues = append(queues, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}
	for range loginsLimit / handshakeTime {
		time.Sleep(handshakeTime)
		if n, err := unix.Poll(queues, 0); n == 0 && err == nil {
			return
		}
	}
}

// copies are descriptors of the listening sockets, those for TCP clients first. The event loop owns the originals.
type copies struct {
	mu  sync.Mutex // guards fds, also while they are used
	fds []int
}

func (c *copies) use(f func([]int)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(c.fds)
}

func (c *copies) close() {
	c.use(func(fds []int) {
		for _, fd := range fds {
			_ = unix.Close(fd)
		}
		c.fds = nil
	})
}

func (b *sockets) copyAll() error {
	all := slices.Concat(b.tcp, b.unix)
	if b.http != nil {
		all = append(all, b.http.Listener())
	}
	for _, ln := range all {
		if err := b.copies.add(ln); err != nil {
			return err
		}
	}
	return nil
}

func (c *copies) add(ln net.Listener) error {
	raw, err := ln.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	var copied int
	failed := raw.Control(func(fd uintptr) { copied, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err = errors.Join(failed, err); err != nil {
		return fmt.Errorf("copy a listening socket: %w", err)
	}
	c.use(func(fds []int) { c.fds = append(fds, copied) })
	return nil
}
