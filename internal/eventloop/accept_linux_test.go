package eventloop

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/try"
)

// listen starts an echo server on a loop.
func listen(t testing.TB, l Loop, network, address string, failed func(error)) (Acceptor, net.Addr) {
	t.Helper()
	ln, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	h := &hooks{data: func(c *Conn, b []byte) { c.Write(b) }}
	var a Acceptor
	on(l, func() {
		a, err = l.Listen(ln, func(s Socket) {
			if _, err := l.Adopt(s, h, nil); err != nil {
				t.Error(err)
			}
		}, failed)
	})
	if err != nil {
		t.Fatal(err)
	}
	return a, ln.Addr()
}

func TestListen(t *testing.T) {
	kinds(t, func(t *testing.T, kind Kind) {
		for _, network := range []string{"tcp4", "tcp6", "unix"} {
			address := map[string]string{"tcp4": "127.0.0.1:0", "tcp6": "[::1]:0", "unix": filepath.Join(t.TempDir(), "s")}[network]
			g := newGroup(t, Options{Kind: kind})
			l := g.Loop(0)
			ln, err := net.Listen(network, address)
			if err != nil {
				t.Fatal(err)
			}
			accepted := make(chan Socket, 1)
			var a Acceptor
			on(l, func() { a, err = l.Listen(ln, func(s Socket) { accepted <- s }, nil) })
			if err != nil {
				t.Fatal(err)
			}
			nc, err := net.Dial(network, ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			s := get(t, accepted)
			local := localAddr(s.(*socket).fd, s.(*socket).stream)
			if network == "unix" {
				if !s.IsUnix() || s.RemoteAddr().IsValid() || local.IsValid() {
					t.Fatalf("unix %v, %v, %v", s.IsUnix(), s.RemoteAddr(), local)
				}
			} else if s.IsUnix() || s.RemoteAddr().String() != nc.LocalAddr().String() || local.String() != nc.RemoteAddr().String() {
				t.Fatalf("addresses %v, %v", s.RemoteAddr(), local)
			}
			if fd := s.(*socket).fd; fd >= 0 && network != "unix" {
				if v, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NODELAY); v != 1 || err != nil {
					t.Fatalf("TCP_NODELAY %d, %v", v, err)
				}
			}
			s.Close()
			on(l, func() { a.Close(); a.Close() })
			if _, err := net.Dial(network, ln.Addr().String()); err == nil {
				t.Fatal("still listening after Close")
			}
			if _, err := os.Stat(address); network == "unix" && !errors.Is(err, os.ErrNotExist) {
				t.Fatalf("the socket file is still there: %v", err)
			}
		}
	})
}

// Pools connect while a restarted process is still starting. With Nagle's algorithm, each answer in two parts would wait 40 ms.
func TestAClientThatWaitedForListenGetsNoDelay(t *testing.T) {
	l := newGroup(t, Options{}).Loop(0)
	ln := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	client := try.Get(net.Dial("tcp", ln.Addr().String()))
	defer func() { try.To(client.Close()) }()
	accepted := make(chan Socket, 1)
	on(l, func() { try.Get(l.Listen(ln, func(s Socket) { accepted <- s }, nil)) })
	s := get(t, accepted)
	if try.Get(unix.GetsockoptInt(int(s.(*socket).fd), unix.IPPROTO_TCP, unix.TCP_NODELAY)) != 1 {
		t.Error("TCP_NODELAY is off")
	}
	try.To(s.Close())
}

// A socket file that another process has put in place of ours is not removed.
func TestUnixListenerLeavesItsSuccessorsFile(t *testing.T) {
	g := newGroup(t, Options{})
	path := filepath.Join(t.TempDir(), "s")
	a, _ := listen(t, g.Loop(0), "unix", path, nil)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	on(g.Loop(0), a.Close)
	if _, err := os.Stat(path); err != nil {
		t.Fatal(err)
	}
}

// A panic of the one who accepts closes the socket and nothing else.
func TestPanicInAccept(t *testing.T) {
	told := make(chan any, 10)
	kinds(t, func(t *testing.T, kind Kind) {
		g := newGroup(t, Options{Kind: kind, Panicked: func(reason any, _ []byte) { told <- reason }})
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		on(g.Loop(0), func() { _, err = g.Loop(0).Listen(ln, func(Socket) { explode() }, nil) })
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			nc, err := net.Dial("tcp", ln.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			if n, err := nc.Read(make([]byte, 1)); n != 0 || err == nil {
				t.Fatalf("still open: %d, %v", n, err)
			}
			nc.Close()
			if reason := get(t, told); reason != "exploded" {
				t.Fatalf("told of %v", reason)
			}
		}
	})
}

// A client that has just been accepted is on its way to its session. Somebody else's panic must not disconnect it.
func TestPanicSparesAnAcceptedSocket(t *testing.T) {
	kinds(t, func(t *testing.T, kind Kind) {
		panics := make(chan any, 1)
		l := newGroup(t, Options{Kind: kind, Panicked: func(reason any, _ []byte) { panics <- reason }}).Loop(0)
		listener := try.Get(net.Listen("tcp", "127.0.0.1:0"))
		accepted := make(chan Socket, 1)
		accept := func(s Socket) {
			accepted <- s
			l.Post(explode)
		}
		on(l, func() { try.Get(l.Listen(listener, accept, nil)) })
		client := try.Get(net.Dial("tcp", listener.Addr().String()))
		defer client.Close()
		socket := get(t, accepted)
		get(t, panics)

		on(l, func() {
			if conn, err := l.Adopt(socket, &hooks{}, nil); err == nil {
				conn.Write([]byte("R"))
			}
		})
		if _, err := client.Read(make([]byte, 1)); err != nil {
			t.Errorf("the client reads: %v", err)
		}
	})
}

const starveEnv = "EVENTLOOP_TEST_STARVE"

// Without a free descriptor accepting rests for AcceptPause, is reported once per rest, does not spin, and goes on when
// there is one again. Runs in a process of its own, whose limit it lowers.
func TestTimedAcceptWithoutDescriptors(t *testing.T) {
	if kind := os.Getenv(starveEnv); kind != "" {
		starve(t, Kind(kind))
		return
	}
	kinds(t, func(t *testing.T, kind Kind) {
		if kind == IOUring {
			newGroup(t, Options{Kind: kind}).Stop() // skips here, where it shows
		}
		t.Parallel()
		cmd := exec.Command(os.Args[0], "-test.run=^TestTimedAcceptWithoutDescriptors$", "-test.timeout=60s")
		cmd.Env = append(os.Environ(), starveEnv+"="+string(kind))
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "PASS") {
			t.Fatalf("%v\n%s", err, out)
		}
	})
}

func starve(t *testing.T, kind Kind) {
	g := newGroup(t, Options{Kind: kind})
	l := g.Loop(0)
	failures := make(chan error, 100)
	_, addr := listen(t, l, "tcp", "127.0.0.1:0", func(err error) { failures <- err })
	nc, err := net.Dial("tcp", addr.String()) // the client's descriptor, taken before there are none
	if err != nil {
		t.Fatal(err)
	}
	nc.Write([]byte("x"))
	nc.Read(make([]byte, 1))
	late, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(late)
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	low := limit
	low.Cur = uint64(late) + 1
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, (*syscall.Rlimit)(&low)); err != nil {
		t.Fatal(err)
	}
	var held []int
	for { // numbers below the limit that are still free
		fd, err := unix.FcntlInt(uintptr(late), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			break
		}
		held = append(held, fd)
	}
	start := time.Now()
	tcp := addr.(*net.TCPAddr)
	if err := unix.Connect(late, &unix.SockaddrInet4{Port: tcp.Port, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := get(t, failures); !errors.Is(err, unix.EMFILE) {
		t.Fatalf("failed with %v", err)
	}
	get(t, failures) // a second rest
	if d := time.Since(start); d < AcceptPause {
		t.Fatalf("tried again after %v", d)
	}
	if s := l.Stats(); s.Waits > 100 {
		t.Fatalf("%d waits in %v", s.Waits, time.Since(start))
	}
	for _, fd := range held {
		unix.Close(fd)
	}
	syscall.Setrlimit(syscall.RLIMIT_NOFILE, (*syscall.Rlimit)(&limit))
	if _, err := unix.Write(late, []byte("x")); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if n, err := unix.Read(late, b); n != 1 || err != nil {
		t.Fatalf("echo %d, %v", n, err)
	}
	if d := time.Since(start); d > 10*time.Second {
		t.Fatalf("accepted after %v", d)
	}
	if n := len(failures); n > 0 {
		t.Fatalf("%d more failures", n)
	}
}

// A listener takes one connection after a quiet wait, and whole batches while more are queued.
func TestAcceptOneThenBatches(t *testing.T) {
	t.Parallel()
	l := newGroup(t, Options{Kind: Epoll}).loops[0]
	ln := try.Get(net.Listen("unix", filepath.Join(t.TempDir(), "s"))) // a connection is queued when Dial returns
	waits := make(chan uint64, 1+acceptBatch+2)
	for range cap(waits) {
		try.Get(net.Dial("unix", ln.Addr().String())).Close()
	}
	on(l, func() {
		l.count.Waits++ // the quiet wait
		try.Get(l.Listen(ln, func(s Socket) { s.Close(); waits <- l.count.Waits }, nil))
	})
	first, got := get(t, waits), map[uint64]int{0: 1}
	for range cap(waits) - 1 {
		got[get(t, waits)-first]++
	}
	if got[0] != 1 || got[1] != acceptBatch || got[2] != 2 {
		t.Errorf("connections by wait: %v", got)
	}
}
