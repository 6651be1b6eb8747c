package network

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
)

// relays are connections that are passed on, until close. Whoever embeds it says where to.
type relays struct {
	life    context.Context // ended by close
	end     context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex // guards what follows
	delays map[string]time.Duration
}

func (r *relays) init() {
	r.life, r.end = context.WithCancel(context.Background())
	r.delays = map[string]time.Duration{}
}

// Slow implements [Network].
func (r *relays) Slow(server string, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delays[server] = delay
}

// delayOf is how late what goes to or comes from a server is to arrive, from now on.
func (r *relays) delayOf(server string) func() time.Duration {
	return func() time.Duration {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.delays[server]
	}
}

// serve runs work on a goroutine that close waits for. It closes c when work ends, or at close, which has to end work.
func (r *relays) serve(c io.Closer, work func()) {
	r.running.Go(func() {
		defer c.Close()
		defer context.AfterFunc(r.life, func() { c.Close() })()
		work()
	})
}

// close ends all connections, and waits for their goroutines.
func (r *relays) close() {
	r.end()
	r.running.Wait()
}

// accept has each connection of a listener carried, until that is closed.
func (r *relays) accept(ln net.Listener, carry func(net.Conn)) {
	r.serve(ln, func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			r.serve(c, func() { carry(c) })
		}
	})
}

// dialLimit bounds a connect to what is behind a relay.
const dialLimit = 5 * time.Second

// join connects a client to a target, and returns when both have ended. There and back wait until bytes may go on.
func (r *relays) join(client net.Conn, target string, delay func() time.Duration, there, back func() bool) {
	// The kernel has answered the client's connect already: what that would have taken comes on top of its first bytes.
	if poll.For(r.life, 2*delay()) != nil {
		return
	}
	server, err := net.DialTimeout("tcp4", target, dialLimit)
	if err != nil {
		client.(*net.TCPConn).SetLinger(0) //nolint:errcheck // else it ends in another way
		return
	}
	defer context.AfterFunc(r.life, func() { server.Close() })()
	late := func() relay.Late { d := delay(); return relay.Late{Min: d, Max: d} }
	relay.Join(client.(*net.TCPConn), server.(*net.TCPConn), relay.Way{Late: late, Pass: there}, relay.Way{Late: late, Pass: back})
}
