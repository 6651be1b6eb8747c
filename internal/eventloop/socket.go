package eventloop

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
)

// socket is a connected socket of no loop. It is used by one goroutine at a time.
type socket struct {
	stream *stream // of a Portable loop; nil: fd
	tls    *sealed // nil: plain
	passed *Conn   // see Conn.Pass; nil: no loop knows it
	unread []byte  // read ahead by its last loop
	fd     int32
	taken  bool // adopted or closed
	unix   bool
	remote netip.AddrPort
}

var _ Socket = (*socket)(nil)

func (s *socket) RemoteAddr() netip.AddrPort { return s.remote }

func (s *socket) IsUnix() bool { return s.unix }

func (s *socket) SetOption(level, name, value int) error {
	if s.stream != nil {
		return setConnOption(s.stream.nc, level, name, value)
	}
	return setOptionFD(s.fd, level, name, value)
}

func setConnOption(nc net.Conn, level, name, value int) error {
	conn, ok := nc.(syscall.Conn)
	if !ok {
		return errors.ErrUnsupported
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = setOptionFD(int32(fd), level, name, value) })
	return errors.Join(closed, err)
}

func (s *socket) Close() error {
	if s.taken {
		return nil
	}
	s.taken = true
	if s.passed != nil {
		s.passed.Close()
		return nil
	}
	if s.stream != nil {
		s.stream.close()
		return nil
	}
	return closeFD(s.fd)
}

func localAddr(fd int32, s *stream) netip.AddrPort {
	if s != nil {
		return addrPort(s.nc.LocalAddr())
	}
	return fdLocalAddr(fd)
}

// addrPort is the address of a TCP socket, the zero AddrPort of any other.
func addrPort(a net.Addr) netip.AddrPort {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	ap := t.AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}

func isUnix(a net.Addr) bool { return a != nil && a.Network() == "unix" }
