package eventloop

import (
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Pitfall 6: an event for a connection that was closed earlier in the same batch must not reach the connection that got
// its descriptor's number.
func TestStaleEvents(t *testing.T) { onDescriptors(t, staleEvents) }

func staleEvents(t *testing.T, kind Kind) {
	r := newRig(t, Options{Kind: kind}, tcpConns)
	g, l := r.Group, r.loops[0]
	const n = 40
	var conns [n]*Conn
	var far [n]net.Conn
	successors := make(chan *Conn, n)
	spoiled := make(chan string, n)
	// Whoever is called first closes all others and opens new connections, which get the numbers that became free.
	first := true
	for i := range n {
		conns[i], far[i] = r.connect(&hooks{data: func(c *Conn, _ []byte) {
			if !first {
				spoiled <- "an event reached a closed connection"
				return
			}
			first = false
			for _, other := range conns {
				if other != c {
					other.Close()
				}
			}
			for range n - 1 {
				near, _ := tcpPair(t)
				s, err := g.Socket(near)
				if err != nil {
					t.Error(err)
					return
				}
				c, err := l.Adopt(s, &hooks{
					data:   func(_ *Conn, b []byte) { spoiled <- "data from nowhere" },
					closed: func(_ *Conn, err error) { spoiled <- "closed for another" },
				}, nil)
				if err != nil {
					t.Error(err)
					return
				}
				c.Pause() // a hang-up of its predecessor would be reported at once
				successors <- c
			}
		}}, nil)
	}
	started, release := make(chan struct{}), make(chan struct{})
	l.Post(func() { close(started); <-release })
	<-started
	for i := range n { // all in one batch
		if i%2 == 0 {
			r.write(far[i], []byte("x"))
		} else {
			far[i].(*net.TCPConn).SetLinger(0)
			far[i].Close()
		}
	}
	numbers := map[int32]bool{}
	for _, c := range conns {
		numbers[c.fd] = true
		awaitArrival(t, c)
	}
	close(release)
	reused := 0
	for range n - 1 {
		if c := get(t, successors); numbers[c.fd] {
			reused++
		}
	}
	// A posted function can run between two events of the batch. A timer fires only after the last one.
	staleEvents := make(chan uint64, 1)
	afterBatch := &Timer{Fire: func() { staleEvents <- l.count.StaleEvents }}
	on(l, func() { l.SetTimer(afterBatch, 1) })
	if get(t, staleEvents) == 0 {
		t.Error("there was no stale event")
	}
	if reused == 0 {
		t.Fatal("no number was used again")
	}
	if len(spoiled) > 0 {
		t.Fatal(<-spoiled)
	}
}

// awaitArrival waits until a socket has data or an error. A busy kernel delivers a packet after the write has returned, also on loopback.
func awaitArrival(t *testing.T, c *Conn) {
	t.Helper()
	const limitMillis = 30_000
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: c.fd, Events: unix.POLLIN}}, limitMillis)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if n != 1 {
			t.Errorf("nothing has arrived: %v", err)
		}
		return
	}
}

// Pitfall 7: a socket that is never empty gives way to the others after its share of the turn.
func TestTurnIsBounded(t *testing.T) { onDescriptors(t, turnIsBounded) }

func turnIsBounded(t *testing.T, kind Kind) {
	for name, pair := range map[string]func(t testing.TB) (net.Conn, net.Conn){
		"tcp":  tcpConns,
		"unix": unixPair,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{Kind: kind}, pair)
			const inFlight, rounds = bufferSize + bufferSize/2, 100
			var farBig net.Conn
			total, whole, atSmall := 0, 0, -1
			done := make(chan struct{})
			big, farBig := r.connect(&hooks{data: func(_ *Conn, b []byte) {
				if len(b) == bufferSize {
					whole++ // the loop cannot know from this read that the socket is empty
				}
				if total += len(b); total < rounds*inFlight {
					farBig.Write(b) // there is room: as much was taken
				} else if total-len(b) < rounds*inFlight {
					close(done)
				}
			}}, nil)
			small, farSmall := r.connect(&hooks{data: func(*Conn, []byte) { atSmall = total }}, nil)
			r.on(func() { big.Pause(); small.Pause() })
			r.write(farBig, pattern(inFlight))
			r.write(farSmall, []byte("x"))
			r.awaitOn(func() bool { return big.has(readable) && small.has(readable) })
			r.on(func() { big.Resume(); small.Resume() })
			get(t, done)
			r.on(func() {
				if whole < rounds/2 {
					t.Errorf("only %d reads filled the buffer: nothing is tested", whole)
				}
				if atSmall < 0 || atSmall > 2*turnBytes {
					t.Errorf("the other connection had its turn after %d bytes", atSmall)
				}
			})
		})
	}
}

// A write may fail without any event for the socket; the handler hears of it all the same, paused or not.
func TestWriteErrorWithoutAnEvent(t *testing.T) {
	for _, pause := range []bool{false, true} {
		g := newGroup(t, Options{Kind: Epoll})
		r := &rig{Group: g, t: t, l: g.Loop(0), kind: Epoll, pair: unixPair}
		end := make(chan error, 2)
		c, _ := r.connect(&hooks{closed: func(_ *Conn, err error) { end <- err }}, nil)
		r.on(func() {
			if pause {
				c.Pause()
			}
			if err := unix.Shutdown(int(c.fd), unix.SHUT_WR); err != nil {
				t.Error(err)
			}
		})
		r.on(func() {
			c.Write([]byte("x"))
			c.Write([]byte("dropped"))
		})
		if err := get(t, end); !errors.Is(err, unix.EPIPE) {
			t.Fatalf("closed with %v", err)
		}
	}
}

// A peer that reads does not wake the loop, also after bytes were queued once.
func TestUnixReaderWakesNoLoop(t *testing.T) {
	g := newGroup(t, Options{Kind: Epoll})
	r := &rig{Group: g, t: t, l: g.Loop(0), kind: Epoll, pair: unixPair}
	c, far := r.connect(&hooks{}, nil)
	r.on(func() { c.Write(pattern(1 << 20)) })
	r.read(far, 1<<20)
	r.on(func() {
		c.Write([]byte("x"))
		far.Read(make([]byte, 1))
		events := make([]unix.EpollEvent, 2)
		n, _ := unix.EpollWait(c.loop.poll.(*epoll).fd, events, 0)
		for _, e := range events[:max(n, 0)] {
			if e.Fd == c.fd {
				t.Errorf("events %#x", e.Events)
			}
		}
	})
}
