package eventloop

import (
	"sync/atomic"
	"testing"
	"time"
)

// afterParking runs f in a timer of the loop, once such a timer has found the loop woken from Go's network poller.
func afterParking(r *rig, f func()) {
	var timer Timer
	timer.Fire = func() {
		if k := r.loops[0].poll.(*epoll).parking; k.isAttached && k.netpollMayBeUnwatched {
			f()
		} else {
			r.l.SetTimer(&timer, 20*time.Millisecond)
		}
	}
	r.l.Post(func() { r.l.SetTimer(&timer, 20*time.Millisecond) })
}

// A parked loop wakes for a timer that is earlier than its alarm, for a post and for a socket. Once it is busy its events pass Go's poller by,
// and when that is over it parks again.
func TestParkedLoopWakes(t *testing.T) {
	r := newRig(t, Options{Kind: Epoll}, tcpConns)
	_, far := r.connect(&hooks{data: func(c *Conn, b []byte) { c.Write(b) }}, nil)
	r.on(func() { r.l.SetTimer(&Timer{Fire: func() {}}, time.Hour) })
	parked := make(chan bool, 1)
	afterParking(r, func() { parked <- true })
	get(t, parked)
	l := r.loops[0]
	p := l.poll.(*epoll)
	r.on(func() {
		p.pace.until = l.clock.now.Add(maxCredit)
		if p.wait(false); !p.pace.busy || p.parking.isAttached || p.parking.netpollMayBeUnwatched {
			t.Errorf("a busy loop: %+v", p.parking)
		}
		p.pace = pace{}
	})
	afterParking(r, func() { parked <- true })
	get(t, parked)
	r.write(far, []byte("y"))
	r.read(far, 1)
}

// The thread that watched the network runs the loop, and sysmon sleeps until the next Go timer, which is that of get. A loop that
// goes on working has to find another thread for the goroutines that wait for the network.
func TestLoopThatWorksAfterParkingStarvesNobody(t *testing.T) {
	r := newRig(t, Options{Kind: Epoll}, tcpConns)
	c, far := r.connect(&hooks{}, nil)
	var read atomic.Bool
	go func() { // ends with far
		far.Read(make([]byte, 1))
		read.Store(true)
	}()
	done := make(chan bool, 1)
	var work Timer
	work.Fire = func() {
		if read.Load() {
			done <- true
		} else {
			r.l.SetTimer(&work, 0)
		}
	}
	afterParking(r, func() { c.Write([]byte("x")); work.Fire() })
	get(t, done)
}

func TestParkingAllocatesNothing(t *testing.T) {
	r := newRig(t, Options{Kind: Epoll}, tcpConns)
	const rounds = 30
	left, over := 0, make(chan struct{}, 1)
	var timer Timer
	timer.Fire = func() {
		if left--; left > 0 {
			r.l.SetTimer(&timer, time.Millisecond)
		} else {
			over <- struct{}{}
		}
	}
	wantNoAllocations(r, over, func() { left = rounds; timer.Fire() })
}
