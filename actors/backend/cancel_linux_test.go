package backend_test

import (
	"context"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

// socketPair returns a connection and the descriptor of its far end. A write has arrived when it returns.
func socketPair(t *testing.T) (net.Conn, int) {
	fds := try.Get(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0))
	t.Cleanup(func() { syscall.Close(fds[1]) })
	near := os.NewFile(uintptr(fds[0]), "near")
	defer near.Close()
	return try.Get(net.FileConn(near)), fds[1]
}

// witness is a server that reports the bytes it has received when a cancel begins.
type witness struct {
	near net.Conn
	far  int
	had  chan string
}

func (w witness) Dial(context.Context, backend.Target) (*backend.Login, error) {
	return &backend.Login{Conn: w.near, Secret: []byte{1, 2, 3, 4}}, nil
}

func (w witness) Cancel(backend.CancelTarget, wire.CancelKey, time.Duration) backend.CancelResult {
	b := make([]byte, 16)
	n, _ := syscall.Read(w.far, b)
	w.had <- string(b[:max(n, 0)])
	return backend.CancelResult{Sent: true}
}

type onData func()

func (f onData) OnData(*eventloop.Conn, []byte) { f() }
func (onData) OnDrained(*eventloop.Conn)        {}
func (onData) OnClosed(*eventloop.Conn, error)  {}

// A query and its cancel arrive in one batch, which lasts until the cancel has reached the server.
func TestCancelStaysBehindItsQuery(t *testing.T) {
	t.Parallel()
	r, w := newRig(t, eventloop.Epoll), witness{had: make(chan string, 1)}
	defer r.halt()
	w.near, w.far = socketPair(t)
	r.deps.Dialer = w
	r.open()
	h, events, had := r.hold(), 0, make(chan string, 1)
	handle := onData(func() {
		if events++; events == 1 {
			r.b.Write([]byte("query"))
			r.system.Root.Send(r.pid, &backend.Cancel{Holder: h})
		} else {
			had <- <-w.had
		}
	})
	r.on(func() {
		for range 2 {
			near, far := socketPair(t)
			try.Get(syscall.Write(far, []byte{1}))
			try.Get(r.loop.Adopt(try.Get(r.group.Socket(near)), handle, nil))
		}
	})
	if got := <-had; got != "query" {
		t.Errorf("the cancel found %q at the server", got)
	}
	<-r.ended
}
