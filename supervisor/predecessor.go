package supervisor

import (
	"crypto/rand"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/cluster"
	"fencepost/internal/eventloop"
	"fencepost/internal/guard"
	"fencepost/internal/wire"
)

// After -R the cancel requests of the old process's clients reach its successor. The successor passes unknown keys back over an abstract
// Unix socket: one packet with the key, which the old process answers by a close when the cancel is over. A cancelkey.Signal
// takes the same way, and gets a reply before the close.

const (
	passBackNetwork = "unixpacket"
	maxPassedBack   = 256 // bytes of a key, or of the socket's name
)

// predecessor is the process whose sockets this one has taken over.
type predecessor struct {
	socket  atomic.Pointer[net.UnixAddr] // nil: there is none, or it has ended
	passing passing
}

// cancel passes a key back on a goroutine, and calls done within limit. Without a predecessor it only returns false.
func (p *predecessor) cancel(key wire.CancelKey, limit time.Duration, done func()) bool {
	return p.passBack(&cluster.CancelFor{Key: cancelkey.Encode(key), Answer: func([]byte) {}, Done: done}, limit)
}

// passBack is cancel for any request. A predecessor that turns out to have ended gives no Answer.
func (p *predecessor) passBack(m *cluster.CancelFor, limit time.Duration) bool {
	addr := p.socket.Load()
	if addr == nil {
		return false
	}
	var reply []byte
	done := func() {
		if p.socket.Load() != nil {
			m.Answer(reply)
		}
		m.Done()
	}
	p.passing.start(maxCancelling, done, func() {
		c, err := net.DialUnix(passBackNetwork, nil, addr)
		if errors.Is(err, syscall.ECONNREFUSED) {
			p.socket.Store(nil)
		}
		if err != nil {
			return
		}
		defer c.Close()
		if sameUser(c) && c.SetDeadline(time.Now().Add(limit)) == nil {
			_, _ = c.Write(m.Key)
			reply, _ = io.ReadAll(c)
		}
	})
	return true
}

// takeCancelsBack tells the successor where to pass keys, and serves them until its last client has gone.
func takeCancelsBack(s *Fencepost, successor io.Writer) {
	ln, err := net.ListenUnix(passBackNetwork, &net.UnixAddr{Name: "@fencepost-" + rand.Text()})
	if err != nil {
		s.log.Warn().Err(err).Msg("cancel requests no longer reach this process")
		return
	}
	s.peerProcesses.cancelListener.Store(ln)
	_, _ = io.WriteString(successor, ln.Addr().String()) // it may have ended
	guard.Go(guard.LogOnly, func() { <-s.stopped; _ = ln.Close() })
	serve := func(c *net.UnixConn) {
		key, n := make([]byte, maxPassedBack), 0
		if sameUser(c) && c.SetDeadline(time.Now().Add(s.Config().Fencepost.CancelAckTimeout)) == nil {
			n, _ = c.Read(key)
		}
		if n <= 0 {
			_ = c.Close()
			return
		}
		answer := func(reply []byte) { _, _ = c.Write(reply) } // One small packet does not block.
		s.system.Root.Send(s.tree.cancel, &cluster.CancelFor{Key: key[:n], Answer: answer, Done: func() { _ = c.Close() }})
	}
	guard.GoRestartOnPanic(s.stopped, func() { acceptEach(ln, serve) })
}

// acceptEach serves one connection after the other until ln is closed.
func acceptEach(ln *net.UnixListener, serve func(*net.UnixConn)) {
	for {
		if c, err := ln.AcceptUnix(); err == nil {
			if guard.CatchPanic(func() { serve(c) }) != nil {
				_ = c.Close()
			}
		} else if errors.Is(err, net.ErrClosed) {
			return
		} else {
			time.Sleep(eventloop.AcceptPause)
		}
	}
}
