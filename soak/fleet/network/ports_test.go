package network

import (
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"fencepost/soak/rig/try"
)

func TestStrangersAreRefused(t *testing.T) {
	n := NewPorts()
	defer n.Close() //nolint:errcheck // it has none
	addr, err := n.Server("a", echo(t))
	try.Must(t, err)
	c, err := net.Dial("tcp4", addr)
	try.Must(t, err)
	defer c.Close()
	if says(t, c, "one", soon) {
		t.Error("a process that is no member was let through")
	}
}

// A long way delays a connect, bytes in both directions and the end, and keeps their order.
func TestSlow(t *testing.T) {
	n := NewPorts()
	defer n.Close() //nolint:errcheck // it has none
	addr, err := n.Server("a", echo(t))
	try.Must(t, err)
	n.Runs("m1", os.Getpid())
	const delay = 30 * time.Millisecond
	trip := func(c net.Conn, line string) time.Duration {
		began := time.Now()
		if !says(t, c, line, soon) {
			t.Fatalf("%q does not come back", line)
		}
		return time.Since(began)
	}
	c, err := net.Dial("tcp4", addr)
	try.Must(t, err)
	defer c.Close()
	trip(c, "before")
	n.Slow("a", delay)
	if took := trip(c, "one"); took < 2*delay {
		t.Errorf("there and back in %s", took)
	}
	late, err := net.Dial("tcp4", addr)
	try.Must(t, err)
	defer late.Close()
	if took := trip(late, "two"); took < 4*delay {
		t.Errorf("connect, there and back in %s", took)
	}
	if _, err := fmt.Fprintln(c, "slow"); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(delay/3, func() {
		n.Slow("a", 0)           //nolint:errcheck // it has none
		fmt.Fprintln(c, "quick") // overtakes nothing
	})
	try.Must(t, c.SetReadDeadline(time.Now().Add(soon)))
	both := make([]byte, len("slow\nquick\n"))
	if _, err := io.ReadFull(c, both); err != nil || string(both) != "slow\nquick\n" {
		t.Errorf("%q came, %v", both, err)
	}
}
