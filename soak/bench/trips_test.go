package main

import (
	"io"
	"net"
	"testing"

	"fencepost/soak/rig/try"
)

// Two writes before an answer are one round trip, and a write behind an answer begins the next.
func TestRoundTripsAreFlights(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	try.Must(t, err)
	defer server.Close()
	c, err := countTrips(server.Addr().String())
	try.Must(t, err)
	defer c.Close()
	near, err := net.Dial("tcp", c.Addr().String())
	try.Must(t, err)
	defer near.Close()
	far, err := server.Accept()
	try.Must(t, err)
	defer far.Close()
	for i, step := range []struct {
		from, to net.Conn
		want     int64
	}{{near, far, 1}, {near, far, 1}, {far, near, 1}, {far, near, 1}, {near, far, 2}} {
		_, err := step.from.Write([]byte{0})
		try.Must(t, err)
		_, err = io.ReadFull(step.to, []byte{0})
		try.Must(t, err)
		if got := c.count(); got != step.want {
			t.Errorf("step %d: %d round trips, want %d", i, got, step.want)
		}
	}
}
