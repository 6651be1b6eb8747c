package supervisor

import (
	"errors"
	"fmt"
	"hash/maphash"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/frontend/shared"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
	"fencepost/internal/tlsconf"
)

// listener accepts clients on the first loop and reads their startup packets; a client whose packet is complete is
// handed to the sessions of a loop that has a lane of its pool.
type listener struct {
	s          *Fencepost
	loop       eventloop.Loop
	listening  chan error
	tcp        []eventloop.Acceptor
	unix       []eventloop.Acceptor
	next       int
	seed       maphash.Seed
	acceptLine loglimit.Limiter
	greeting   map[*greeter]struct{}
	cancelling int          // of them: cancel requests being dealt with
	unnamed    shared.Lobby // of them: those whose PROXY header is awaited
	silent     shared.Lobby // of them: the others
	unused     *greeter     // for the next connection; nil: none

	lastShake    time.Time // when a failed TLS handshake was logged
	shakesFailed int       // since then
	headerLines  [numHeaderFaults]loglimit.Limiter
}

func newListener(s *Fencepost, loop eventloop.Loop, listening chan error) *listener {
	return &listener{s: s, loop: loop, listening: listening, seed: maphash.MakeSeed(), greeting: map[*greeter]struct{}{}}
}

// Receive implements actor.Actor.
func (l *listener) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *actor.Started:
		l.listening <- guard.PanicToError(l.listen)
	case yield:
		l.yield()
		m.greeting <- len(l.greeting) - l.cancelling
	case reopen:
		l.reopen()
	case *actor.Stopping:
		l.stop()
		for g := range l.greeting {
			g.close()
		}
	case *actor.Stopped, *actor.Restarting:
	default:
		l.s.log.Error().Type("message_type", m).Msg("listener: unhandled message")
	}
}

// listen begins to accept on the sockets that are open.
func (l *listener) listen() error {
	b := l.s.sockets
	b.tuneListeners(&l.s.config.Load().Fencepost)
	backlog := l.s.config.Load().Fencepost.ListenBacklog
	for _, ln := range b.tcp {
		addr := ln.Addr()
		if err := l.accept(ln, backlog, &l.tcp); err != nil {
			return err
		}
		l.s.log.Info().Stringer("addr", addr).Msg("listening")
	}
	for _, ln := range b.unix {
		addr := ln.Addr()
		if err := l.accept(keepFile{ln.(*net.UnixListener)}, backlog, &l.unix); err != nil {
			return err
		}
		l.s.log.Info().Stringer("addr", addr).Msg("listening")
	}
	b.released = true
	return nil
}

// keepFile hides from the loop that a socket has a file to remove: the file may be a successor's, or systemd's.
type keepFile struct{ *net.UnixListener }

func (l *listener) accept(ln net.Listener, backlog int, list *[]eventloop.Acceptor) error {
	if err := setBacklog(ln, backlog); err != nil {
		return fmt.Errorf("listen_backlog: %w", err)
	}
	a, err := l.loop.Listen(ln, l.greet, l.acceptFailed)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	*list = append(*list, a)
	return nil
}

func (l *listener) acceptFailed(err error) {
	if errors.Is(err, syscall.EMFILE) { // The client gets no answer at all, but the status page should tell of it.
		l.s.sentErrors.Add(senterrors.Recipient{}, pgerr.TooManyFiles())
	}
	if _, due := l.acceptLine.ShouldLog(l.loop.Now()); due {
		l.s.log.Error().Err(err).Msg("cannot accept: raise the limit of open files or lower max_client_conn")
	}
}

// handshakeFailed logs it once a second at most: scanners and broken clients come in crowds.
func (l *listener) handshakeFailed(from netip.AddrPort, err error) {
	l.s.clientTLS.Done(tlsconf.ReasonOf(err))
	l.shakesFailed++
	if now := l.loop.Now(); now.Sub(l.lastShake) >= time.Second && l.s.config.Load().Fencepost.LogPoolerErrors {
		line := l.s.log.Info().Stringer("addr", from)
		if subject := tlsconf.RejectedCertSubject(err); subject != "" {
			line = line.Str("subject", subject)
		}
		line.Err(err).Int("failures", l.shakesFailed).Msg("TLS handshake with a client failed")
		l.lastShake, l.shakesFailed = now, 0
	}
}

// yield leaves shared sockets to the process that takes over. A Unix socket of our own stays open for cancels and admins.
func (l *listener) yield() {
	for _, a := range l.tcp {
		if queue, ok := a.(interface{ Flush() }); ok && !l.s.sockets.foreign.Load() {
			queue.Flush() // the close resets what is left
		}
		a.Close()
	}
	if l.tcp = nil; l.s.sockets.foreign.Load() {
		for _, a := range l.unix {
			a.Close()
		}
		l.unix = nil
	}
}

func (l *listener) reopen() {
	for _, addr := range l.s.sockets.addrs {
		if err := l.listenAgain(addr); err != nil {
			l.s.log.Warn().Err(err).Msg("cannot listen on an address")
		}
	}
}

func (l *listener) listenAgain(addr *net.TCPAddr) error {
	settings := &l.s.Config().Fencepost
	ln, err := openTCP(addr, settings, &Inherited{})
	if err != nil {
		return err
	}
	return errors.Join(l.s.sockets.copies.add(ln), l.accept(ln, settings.ListenBacklog, &l.tcp))
}

func (l *listener) stop() {
	l.s.sockets.copies.close()
	for _, a := range append(l.tcp, l.unix...) {
		a.Close()
	}
	l.tcp, l.unix = nil, nil
	l.s.sockets.removeFile()
}

// place chooses the loop for a client: one that has a lane of its pool. A pool has at most a lane per four
// connections.
func (l *listener) place(database, user string) int {
	n := len(l.s.tree.sessions)
	if n == 1 {
		return 0
	}
	lanes := n
	if r, _ := l.s.settings.Load().Route(database, user); r != nil {
		lanes = min(n, max(1, r.Spec.Size/4))
	}
	l.next++
	base := int(maphash.String(l.seed, database+"\x00"+user) % uint64(n))
	return admitAt(l.s.tree.loads, base, lanes, l.next)
}

// loopLoad counts the clients of a loop.
type loopLoad struct {
	admitted int64
	ended    *atomic.Int64
}

func (l loopLoad) clients() int64 { return l.admitted - l.ended.Load() }

// loadSlack is how many clients a loop may have above the least loaded one and still take its turn. Turns spread the clients of each pool.
const loadSlack = 4

// admitAt chooses among the lanes loops from base on.
func admitAt(loads []loopLoad, base, lanes, turn int) int {
	at := (base + turn%lanes) % len(loads)
	least := loads[at].clients() - loadSlack
	for i := range lanes {
		if i = (base + i) % len(loads); loads[i].clients() < least {
			at, least = i, loads[i].clients()
		}
	}
	return at
}
