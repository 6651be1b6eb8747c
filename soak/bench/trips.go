package main

import (
	"io"
	"net"
	"sync/atomic"
)

// tripCounter stands between a pooler and the server, and counts how often the pooler writes on a connection whose server has
// answered since its last write. What travels in one flight is one round trip, however many statements it has.
type tripCounter struct {
	net.Listener
	trips atomic.Int64
}

// countTrips listens on the loopback interface until Close. A connection ends with either of its sides.
func countTrips(server string) (*tripCounter, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c := &tripCounter{Listener: ln}
	go func() { // ends with the listener
		for {
			pooler, err := ln.Accept()
			if err != nil {
				return
			}
			go c.relay(pooler, server)
		}
	}()
	return c, nil
}

func (c *tripCounter) relay(pooler net.Conn, addr string) {
	server, err := net.Dial("tcp", addr)
	if err != nil {
		pooler.Close()
		return
	}
	var asked atomic.Bool
	go pass(pooler, server, func() { asked.Store(false) })
	pass(server, pooler, func() {
		if !asked.Swap(true) {
			c.trips.Add(1)
		}
	})
}

// pass copies until either side fails, and calls seen before each piece goes on.
func pass(to io.WriteCloser, from io.Reader, seen func()) {
	defer to.Close()
	for buf := make([]byte, 32<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		seen()
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

// count is 0 for no counter.
func (c *tripCounter) count() int64 {
	if c == nil {
		return 0
	}
	return c.trips.Load()
}
