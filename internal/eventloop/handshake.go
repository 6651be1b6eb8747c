package eventloop

import (
	"crypto/tls"
	"io"
	"net"
	"sync"

	"fencepost/internal/guard"
)

// maxAhead is how much is read ahead of a handshake: certificates, and what the client sends behind them. More waits in the socket.
const maxAhead = sealedChunk

// handshake is a TLS handshake as a server. crypto/tls runs it on a goroutine, as it must wait in the middle of it; the loop reads
// and writes the socket meanwhile. While the goroutine waits for the client it holds none of the group's shakers, so that clients that
// fall silent keep nobody waiting. It ends with the handshake, or soon after the connection's.
type handshake struct {
	loop   *loop
	c      *Conn
	hungUp bool // the client did while the socket was not read; the loop's

	// mu guards what follows; nothing else is locked while it is held.
	mu   sync.Mutex
	come sync.Cond // in or end has changed
	in   []byte
	end  error
}

// StartTLS makes the connection speak TLS from the next byte on, as the server of cfg: what was written goes out before it.
// ahead is what the running OnData was given of the client's handshake, usually nothing. The handshake computes on a
// goroutine; done is called on the loop at its end, and not if the connection is closed before. Until then no callback
// comes and nothing may be written. With an error the connection must be closed. It has no time limit of its own.
func (c *Conn) StartTLS(cfg *tls.Config, ahead []byte, done func(error)) {
	l := c.loop
	h := &handshake{loop: l, c: c, in: append([]byte(nil), ahead...)}
	h.come.L = &h.mu
	s := &sealed{c: c, shake: h}
	if len(cfg.Certificates) > 0 {
		s.own = cfg.Certificates[0].Leaf
	}
	s.tc = tls.Server(s, cfg)
	c.tls = s
	l.count.Sealed++
	if !l.group.begin() {
		return // the loop is about to close the connection
	}
	ended := func(err error) { l.Post(func() { c.secured(err, done) }) }
	guard.Go(func(p *guard.Panic) { ended(p) }, func() {
		defer l.group.running.Done()
		l.group.shakers <- struct{}{}
		defer func() { <-l.group.shakers }()
		ended(s.tc.Handshake())
	})
}

// secured ends the handshake on the loop.
func (c *Conn) secured(err error, done func(error)) {
	if c.has(closed) {
		return
	}
	s := c.tls
	if h := s.shake; len(h.in) > 0 { // the goroutine is gone
		s.ahead = h.in
		h.resume()
	}
	s.shake, s.fresh = nil, true
	s.moved(c)
	c.loop.owner.c = c
	done(err)
	c.loop.owner.c = nil
}

// feed hands the goroutine what is in the socket, and its end, of which the connection's handler hears by the handshake's.
func (h *handshake) feed(c *Conn) {
	h.mu.Lock()
	room := maxAhead - len(h.in)
	h.mu.Unlock()
	if room <= 0 { // until resume
		h.hungUp = h.hungUp || c.has(hungUp)
		c.state &^= readable | hungUp
		return
	}
	n, err := c.rawRecv(c.loop.buf[:room])
	if n == 0 {
		c.state &^= readable | hungUp
		switch {
		case err == nil:
			err = io.EOF
		case err == errAgain && c.has(failed):
			err = c.err()
		case err == errAgain:
			return
		}
		h.stop(err)
		return
	}
	h.mu.Lock()
	h.in = append(h.in, c.loop.buf[:n]...)
	h.come.Signal()
	h.mu.Unlock()
}

// resume reads the socket again, on the loop.
func (h *handshake) resume() {
	c := h.c
	if c.has(closed) {
		return
	}
	if c.state |= readable; h.hungUp {
		c.state |= hungUp
	}
	h.loop.wantTurn(c)
}

// stop ends what can still be read. What came before is read first.
func (h *handshake) stop(err error) {
	h.mu.Lock()
	h.end = err
	h.come.Signal()
	h.mu.Unlock()
}

// abandon ends the handshake of a closed connection. Its unread ClientHello is dropped: the limits on connections
// bound the work only if a closed one costs no signature.
func (h *handshake) abandon() {
	h.mu.Lock()
	h.in, h.end = nil, net.ErrClosed
	h.come.Signal()
	h.mu.Unlock()
}

// read waits for the client, or the end.
func (h *handshake) read(b []byte) (int, error) {
	full := false
	defer func() { // without the lock
		if full {
			h.loop.Post(h.resume)
		}
	}()
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.in) == 0 && h.end == nil {
		<-h.loop.group.shakers
		for len(h.in) == 0 && h.end == nil {
			h.come.Wait()
		}
		h.mu.Unlock()
		h.loop.group.shakers <- struct{}{}
		h.mu.Lock()
	}
	if len(h.in) == 0 {
		return 0, h.end
	}
	full = len(h.in) >= maxAhead
	n := copy(b, h.in)
	h.in = h.in[:copy(h.in, h.in[n:])]
	return n, nil
}

// write has the loop write b.
func (h *handshake) write(b []byte) (int, error) {
	b = append([]byte(nil), b...)
	if !h.loop.Post(func() {
		if !h.c.has(closed | failed) {
			h.c.rawWrite(b)
		}
	}) {
		return 0, errStopped
	}
	return len(b), nil
}
