package trial

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
)

// middle is a pooler that is wrong on purpose: it stands before a server, drops cancel requests, and passes messages through two
// functions. Each returns what to pass on; nil functions change nothing.
type middle struct {
	up   func(s *passage, msg []byte) []byte
	down func(s *passage, msg []byte) []byte
}

// passage is one session's two connections.
type passage struct{ client, server net.Conn }

func (m middle) start(t *testing.T, server string) (addr string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	try.Must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go m.serve(c, server)
		}
	}()
	return l.Addr().String()
}

func (m middle) serve(client net.Conn, addr string) {
	defer client.Close()
	startup := next(client, 0)
	if len(startup) < 8 || binary.BigEndian.Uint16(startup[4:]) != 3 {
		return
	}
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	defer server.Close()
	server.Write(startup)
	s := &passage{client, server}
	pass := func(from, to net.Conn, change func(*passage, []byte) []byte) {
		for msg := next(from, 1); msg != nil; msg = next(from, 1) {
			if change != nil {
				msg = change(s, msg)
			}
			to.Write(msg)
		}
	}
	go func() { pass(server, client, m.down); client.Close() }()
	pass(client, server, m.up)
}

// next reads a message whose length stands behind so many bytes; nil at the end.
func next(r io.Reader, typed int) []byte {
	head := make([]byte, typed+4)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil
	}
	body := make([]byte, binary.BigEndian.Uint32(head[typed:])-4)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil
	}
	return slices.Concat(head, body)
}

func errorMessage(severity, code, file string) []byte {
	b, _ := (&pgproto3.ErrorResponse{Severity: severity, SeverityUnlocalized: severity, Code: code, File: file, Message: "<b>made up\x1b[2J"}).Encode(nil)
	return b
}
