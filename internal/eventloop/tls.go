package eventloop

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"time"
)

// sealed is TLS on a connection: a tls.Conn over the non-blocking socket, whose net.Conn is the sealed itself. On its loop
// a read that would block returns a temporary net.Error, of which crypto/tls makes nothing lasting, so that the next Read
// goes on with the record that is there in part; a write never fails and never blocks, for the connection queues what the
// kernel does not take. No goroutine belongs to it once the handshake is over, and a buffer only while part of a record is there.
type sealed struct {
	tc     *tls.Conn
	c      *Conn      // nil while the socket belongs to no loop
	nc     net.Conn   // a Carrier's, until Group.Socket has taken it over
	shake  *handshake // nil once it is over
	fresh  bool       // crypto/tls or ahead may hold whole records, which no event will announce
	unsent int32      // bytes that reads have added to the write queue since it was last seen empty
	ahead  []byte     // came in during the handshake and was not read by crypto/tls
	end    error      // of reading, to be said after the bytes before it; io.EOF when the peer closed
	own    *x509.Certificate
}

// sealing is what the TLS connections of a loop share.
type sealing struct {
	in     []byte // lent to the connection that reads (inner.go)
	asked  bool   // the socket was read for this recv
	full   bool   // and may have more
	gather bool   // records are collected in out instead of being written one by one
	out    []byte
}

const (
	maxRecord = 16 << 10 // plaintext in a record (RFC 8446, 5.1)
	// sealedChunk is what a connection may hold in records at once: with a record that was decrypted before and not taken it fits
	// in the loop's buffer.
	sealedChunk = bufferSize - maxRecord - 1024
)

// errMore says that all there was to read was no data, and that there may be more.
var errMore = errors.New("no data yet")

// maxUnsent bounds what crypto/tls may queue by itself, in bytes. It answers each KeyUpdate, and back-pressure never sees those
// answers: a peer that asks without reading would fill the memory, even before its login.
const maxUnsent = 4096

var errUnread = errors.New("tls: the peer asks for new keys and does not read the answers")

// wouldBlock is what crypto/tls takes for a passing failure.
type wouldBlock struct{}

func (wouldBlock) Error() string   { return errAgain.Error() }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

var errBlocked net.Error = wouldBlock{}

// Security is what TLS agreed on with a connection's peer.
type Security struct {
	tls.ConnectionState
	// Own is the certificate that we showed; nil if we did not.
	Own *x509.Certificate
}

// Verified is the peer's certificate if it showed a valid one, else nil; nil for nil.
func (s *Security) Verified() *x509.Certificate {
	if s == nil || len(s.VerifiedChains) == 0 {
		return nil
	}
	return s.PeerCertificates[0]
}

// String is the version and the cipher, as "TLSv1.3/TLS_AES_128_GCM_SHA256"; "" for nil.
func (s *Security) String() string {
	if s == nil {
		return ""
	}
	return strings.Replace(tls.VersionName(s.Version), "TLS ", "TLSv", 1) + "/" + tls.CipherSuiteName(s.CipherSuite)
}

// Shows notes which certificate crypto/tls shows, where it has a choice. It is called during the handshake.
func (s *sealed) Shows(c *x509.Certificate) { s.own = c }

// TLS is what was agreed on with the peer; nil: the connection is plain.
func (c *Conn) TLS() *Security {
	if c.tls == nil || c.tls.shake != nil {
		return nil
	}
	return &Security{ConnectionState: c.tls.tc.ConnectionState(), Own: c.tls.own}
}

// moved makes c the connection of s.
func (s *sealed) moved(c *Conn) {
	s.c = c
	if c.loop.sealing == nil {
		c.loop.sealing = &sealing{in: make([]byte, sealedChunk)}
	}
	if s.fresh {
		forgetHandshake(s.tc)
		c.state |= readable
		c.loop.wantTurn(c)
	}
}

// quiet reports whether nothing of a record has come in.
func (s *sealed) quiet() bool {
	if s.shake != nil || s.fresh {
		return false
	}
	b := rawInput(s.tc)
	return b == nil || b.Len() == 0
}

// recv reads the socket once and decrypts all that is there into b, which is as large as the loop's buffer. As with rawRecv 0 and nil
// is the end. short says that the socket is empty.
func (s *sealed) recv(b []byte) (n int, short bool, err error) {
	if s.shake != nil {
		s.shake.feed(s.c)
		return 0, false, errMore
	}
	l := s.c.loop.sealing
	l.asked, l.full = false, false
	pool := &s.c.loop.pool
	if s.fresh {
		lend(s.tc, l.in, nil) // what it read into before may hold what it has decrypted
	} else {
		lend(s.tc, l.in, pool)
	}
	queued := s.c.Queued()
	for s.end == nil && n < len(b) {
		k, err := s.tc.Read(b[n:])
		n += k
		if err == errBlocked {
			break
		}
		s.end = err
	}
	takeBack(s.tc, pool)
	if queued == 0 {
		s.unsent = 0
	}
	if s.unsent += int32(s.c.Queued() - queued); s.unsent > maxUnsent {
		s.end = errUnread
	}
	s.fresh = s.ahead != nil
	switch {
	case n > 0:
		return n, !l.full && s.end == nil, nil
	case s.end == io.EOF:
		return 0, true, nil
	case s.end != nil:
		return 0, true, s.end
	case l.full:
		return 0, false, errMore
	}
	return 0, true, errAgain
}

// Read gives crypto/tls what is in the socket, once for each recv.
func (s *sealed) Read(b []byte) (int, error) {
	switch {
	case s.shake != nil:
		return s.shake.read(b)
	case s.nc != nil:
		return s.nc.Read(b)
	case s.c == nil:
		return 0, net.ErrClosed
	}
	l := s.c.loop.sealing
	if l.asked {
		return 0, errBlocked
	}
	l.asked = true
	if s.ahead != nil {
		n := copy(b, s.ahead)
		if s.ahead = s.ahead[n:]; len(s.ahead) == 0 {
			s.ahead = nil
		}
		l.full = true
		return n, nil
	}
	b = b[:min(len(b), s.c.loop.readLimit())]
	n, err := s.c.rawRecv(b)
	switch {
	case err == errAgain:
		return 0, errBlocked
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	}
	l.full = n == len(b) || s.c.has(hungUp) // the end, which no event will announce
	return n, nil
}

// send encrypts b and writes or queues it.
func (s *sealed) send(b []byte) bool {
	l := s.c.loop.sealing
	l.gather = len(b) > maxRecord
	_, err := s.tc.Write(b)
	if l.gather {
		l.gather = false
		if !s.c.has(failed) {
			s.c.rawWrite(l.out)
		}
		l.out = keptOutput(l.out)
	}
	if err != nil && !s.c.has(failed) {
		s.c.fail(err)
	}
	return s.c.out == nil
}

// Write takes records from crypto/tls.
func (s *sealed) Write(b []byte) (int, error) {
	switch {
	case s.shake != nil:
		return s.shake.write(b)
	case s.nc != nil:
		return s.nc.Write(b)
	case s.c == nil:
		return 0, net.ErrClosed
	case s.c.loop.sealing.gather:
		s.c.loop.sealing.out = append(s.c.loop.sealing.out, b...)
	case !s.c.has(closed | failed):
		s.c.rawWrite(b)
	}
	return len(b), nil
}

// goodbye tells the peer that nothing more comes, so that it can tell the end from one that an attacker made.
func (s *sealed) goodbye() {
	if s.shake == nil && !s.c.has(failed) {
		_ = s.tc.CloseWrite() // a second one does nothing
	}
}

// close ends the connection's TLS. What is queued is lost, and a goodbye behind it would be no help.
func (s *sealed) close() {
	if s.shake != nil {
		s.shake.abandon()
	} else if s.c.out == nil {
		s.goodbye()
	}
}

// Carrier wraps a connection that has just been dialled and that TLS may be agreed on, by whoever logs in: Group.Socket can take over
// a *tls.Conn only if it is over a Carrier.
func Carrier(nc net.Conn) net.Conn { return &sealed{nc: nc} }

// uncarry returns what is below a Carrier, and the TLS agreed on over it.
func uncarry(nc net.Conn) (net.Conn, *sealed) {
	if s, ok := nc.(*sealed); ok {
		return s.nc, nil
	}
	tc, ok := nc.(*tls.Conn)
	if !ok {
		return nc, nil
	}
	s, ok := tc.NetConn().(*sealed)
	if !ok {
		return nc, nil
	}
	nc, s.tc, s.nc, s.fresh = s.nc, tc, nil, true
	return nc, s
}

// Close implements net.Conn.
func (s *sealed) Close() error {
	if s.nc != nil {
		return s.nc.Close()
	}
	return nil
}

// LocalAddr implements net.Conn.
func (s *sealed) LocalAddr() net.Addr { return s.nc.LocalAddr() }

// RemoteAddr implements net.Conn.
func (s *sealed) RemoteAddr() net.Addr { return s.nc.RemoteAddr() }

// SetDeadline implements net.Conn.
func (s *sealed) SetDeadline(t time.Time) error {
	if s.nc != nil {
		return s.nc.SetDeadline(t)
	}
	return nil
}

// SetReadDeadline implements net.Conn.
func (s *sealed) SetReadDeadline(t time.Time) error {
	if s.nc != nil {
		return s.nc.SetReadDeadline(t)
	}
	return nil
}

// SetWriteDeadline implements net.Conn. crypto/tls calls it before a goodbye.
func (s *sealed) SetWriteDeadline(t time.Time) error {
	if s.nc != nil {
		return s.nc.SetWriteDeadline(t)
	}
	return nil
}
