package cancelrace

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"fencepost/soak/raw"
	"fencepost/soak/rig/poll"
)

// request is one cancel request of a canceller.
type request struct {
	packet []byte
	after  time.Duration // from now to its sending
	vanish bool          // close the connection at once; the canceller does not wait for its end

	sent  atomic.Int64  // Unix nanoseconds of its leaving, 0 before
	left  chan struct{} // closed when it has left, or never will
	ended chan struct{} // closed with its connection
	free  time.Time     // for one that vanished, when it cannot be under way any more; set before ended is closed
}

// closeLimit bounds how long a cancel connection may stay open. Fencepost gives the server 5 s.
const closeLimit = 30 * time.Second

// vanishedFor is how long a request that vanished may still be under way after Fencepost has read it, beside the link's delays.
const vanishedFor = 2 * time.Second

// send is the goroutine of one request; it ends with its connection.
func (q *request) send(ctx context.Context, c *cell) {
	defer close(q.ended)
	left := sync.OnceFunc(func() { close(q.left) })
	defer left()
	if poll.For(ctx, q.after) != nil {
		return
	}
	nc, err := net.DialTimeout("tcp", c.product.Addr, closeLimit)
	if err != nil {
		c.fault("cancel connection: %v", err)
		return
	}
	defer nc.Close()
	q.sent.Store(time.Now().UnixNano())
	c.requests.Add(1)
	if _, err := nc.Write(q.packet); err != nil {
		c.fault("cancel request: %v", err)
		return
	}
	left()
	if q.vanish {
		// Fencepost cannot tell this from a close. Its own close then shows that it has read the request, however late.
		if err := nc.(*net.TCPConn).CloseWrite(); err != nil {
			c.fault("end of a cancel request: %v", err)
		}
	}
	if err := raw.AwaitClose(nc, time.Now().Add(closeLimit)); err != nil {
		c.fault("the connection of a cancel request ended with %v", err)
	}
	if q.vanish {
		q.free = time.Now().Add(vanishedFor + 4*c.set.delay + 2*c.set.extra())
	}
}

// over reports whether the request cannot hit anything any more.
func (q *request) over(now time.Time) bool {
	select {
	case <-q.ended:
		return now.After(q.free)
	default:
		return false
	}
}
