package backend

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/internal/auth"
	"fencepost/internal/pgerr"
	"fencepost/internal/tlsconf"
	"fencepost/internal/wire"
	"fencepost/soak/rig/testcert"
)

// During a slow write pgconn reads on a goroutine. If the answer comes before the write returns, that goroutine begins another read, and would
// take the first bytes that are meant for the event loop.
func TestLoginLeavesNoReaderBehind(t *testing.T) {
	t.Parallel()
	pair := testcert.New(t).Issue("server", nil)
	cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	keeper := &tlsconf.Keeper{Make: tlsconf.Settings.ForServers}
	if err := keeper.Apply(tlsconf.Settings{Mode: tlsconf.Require}); err != nil {
		t.Fatal(err)
	}
	small := func(raw syscall.RawConn) {
		_ = raw.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 128<<10)
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 128<<10)
		})
	}
	ln, err := (&net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error { small(raw); return nil }}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	long, ready := strings.Repeat("x", 2<<20), wire.AppendReadyForQuery(nil, wire.TxIdle) // more than the buffers hold
	go func() {                                                                           // a server that answers each request before it reads the body
		raw, err := ln.Accept()
		if err != nil {
			return
		}
		defer raw.Close()
		io.CopyN(io.Discard, raw, 8)
		raw.Write([]byte{wire.EncryptionAccepted})
		c := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{cert}})
		answers := [][]byte{wire.AppendAuthenticationOk(nil), wire.AppendError(nil, pgerr.ConsoleError(long))}
		for head := make([]byte, 4); ; head, answers = make([]byte, wire.HeaderSize), append(answers[1:], nil) {
			if _, err := io.ReadFull(c, head); err != nil {
				return
			}
			c.Write(append(answers[0], ready...))
			if head[0] == wire.MsgSync {
				return
			}
			io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(head[len(head)-4:]))-4)
		}
	}()
	l, err := ServerDialer{}.Dial(t.Context(), Target{Host: ln.Addr().String(), User: "u", Source: auth.NewCredentials("u", ""), TLS: keeper, Tune: small,
		Timeout: time.Minute, Connect: &ConnectQuery{SQL: long}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Conn.Close()
	l.Conn.Write([]byte{wire.MsgSync, 0, 0, 0, 4})
	if got, err := io.ReadAll(l.Conn); string(got) != string(ready) {
		t.Errorf("the answer to the first request is %q, %v", got, err)
	}
}
