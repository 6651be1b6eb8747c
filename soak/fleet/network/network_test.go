package network

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

// kinds are the networks, each with how a test is where a member is. That of ports takes this process for m1.
var kinds = map[Kind]func(t *testing.T) (n Network, inside func(member string, do func() error) error){
	OfPorts: func(t *testing.T) (Network, func(string, func() error) error) {
		n := NewPorts()
		t.Cleanup(func() { n.Close() }) //nolint:errcheck // it has none
		n.Runs("m1", os.Getpid())
		return n, func(_ string, do func() error) error { return do() }
	},
	OfNamespaces: func(t *testing.T) (Network, func(string, func() error) error) {
		n := namespaces(t)
		return n, func(member string, do func() error) error { return inside(n.place(member).space, do) }
	},
}

// What is between a member and a server is cut, one way as well, and made long, for that member alone.
func TestWayToAServer(t *testing.T) {
	for kind, open := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			n, inside := open(t)
			addr, err := n.Server("a", echo(t))
			try.Must(t, err)
			for _, member := range []string{"m1", "m2"} {
				_, err := n.Host(member)
				try.Must(t, err)
			}
			dial := func(limit time.Duration) (c net.Conn, err error) {
				err = inside("m1", func() (err error) { c, err = net.DialTimeout("tcp4", addr, limit); return err })
				if err == nil {
					t.Cleanup(func() { c.Close() })
				}
				return c, err
			}
			c, err := dial(soon)
			try.Must(t, err)
			try.Must(t, n.Cut("m2", "a"))
			if !says(t, c, "one", soon) {
				t.Fatal("another member is cut off")
			}
			try.Must(t, n.Cut("m1", "a"))
			fresh, refused := dial(now)
			if says(t, c, "two", now) || refused == nil && says(t, fresh, "three", now) {
				t.Fatal("bytes pass where nothing should")
			}
			if (refused == nil) != (kind == OfPorts) { // whose relay takes the connection and keeps it waiting
				t.Errorf("a connect where nothing should pass: %v", refused)
			}
			try.Must(t, n.Heal("m1", "a"))
			if !hears(t, c, "two", soon) || refused == nil && !hears(t, fresh, "three", soon) {
				t.Fatal("what waited did not arrive")
			}
			try.Must(t, n.CutWay("a", "m1"))
			if says(t, c, "four", now) {
				t.Fatal("an answer passes where nothing should")
			}
			try.Must(t, n.HealAll())
			if !hears(t, c, "four", soon) {
				t.Fatal("the answer did not arrive")
			}
			const delay = 30 * time.Millisecond
			n.Slow("a", delay)
			if began := time.Now(); !says(t, c, "five", soon) || time.Since(began) < 2*delay {
				t.Errorf("there and back in %s", time.Since(began))
			}
		})
	}
}

// A datagram comes from the address by which its sender is known. What is lost is lost one way, and its sender hears nothing of it.
func TestDatagrams(t *testing.T) {
	for kind, open := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			n, inside := open(t)
			var socks []net.PacketConn
			var fronts []net.Addr
			for _, member := range []string{"m1", "m2"} {
				ip, err := n.Host(member)
				try.Must(t, err)
				var s net.PacketConn
				try.Must(t, inside(member, func() (err error) { s, err = net.ListenPacket("udp4", net.JoinHostPort(ip, "0")); return err }))
				t.Cleanup(func() { s.Close() })
				front, err := n.Member(member, s.LocalAddr().String())
				try.Must(t, err)
				addr, err := net.ResolveUDPAddr("udp4", front)
				try.Must(t, err)
				socks, fronts = append(socks, s), append(fronts, addr)
			}
			// arrive checks how many of those that one member sends to the other do.
			arrive := func(what string, from, sent, least, most int) {
				t.Helper()
				got, wait := 0, 20*time.Millisecond
				if least == sent { // a late one is not lost
					wait = 10 * time.Second
				}
				for range sent {
					if passes(t, socks[from], socks[1-from], fronts[1-from], fronts[from], wait) {
						got++
					}
				}
				if got < least || got > most {
					t.Errorf("%s %d of %d arrived", what, got, sent)
				}
			}
			arrive("at first", 0, 20, 20, 20)
			try.Must(t, n.CutWay("m1", "m2"))
			arrive("where nothing should,", 0, 5, 0, 0) // now, while no late one is under way
			try.Must(t, n.Heal("m2", "m1"))
			try.Must(t, n.Lose("m1", "m2", 50))
			arrive("of half", 0, 100, 25, 75)
			arrive("in the other direction", 1, 50, 50, 50)
			try.Must(t, n.Heal("m2", "m1"))
			arrive("after Heal", 0, 50, 50, 50)
		})
	}
}

// echo is a server that gives back what it gets.
func echo(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	try.Must(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() { // ends with the listener
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() { // ends with the connection
				defer c.Close()
				for r := bufio.NewReader(c); ; {
					line, err := r.ReadString('\n')
					if err != nil {
						return
					}
					fmt.Fprint(c, line)
				}
			}()
		}
	}()
	return ln.Addr().String()
}

// says sends a line and reports whether it came back in time.
func says(t *testing.T, c net.Conn, line string, limit time.Duration) bool {
	t.Helper()
	if _, err := fmt.Fprintln(c, line); err != nil {
		t.Fatal(err)
	}
	return hears(t, c, line, limit)
}

func hears(t *testing.T, c net.Conn, line string, limit time.Duration) bool {
	t.Helper()
	try.Must(t, c.SetReadDeadline(time.Now().Add(limit)))
	buf := make([]byte, 100)
	n, err := c.Read(buf)
	return err == nil && string(buf[:n]) == line+"\n"
}

const (
	soon = poll.Patience
	now  = 50 * time.Millisecond
)

// passes sends a datagram and reports whether it came, as if from an address.
func passes(t *testing.T, from, to net.PacketConn, addr, as net.Addr, limit time.Duration) bool {
	t.Helper()
	if _, err := from.WriteTo([]byte("hello"), addr); err != nil {
		t.Fatal(err)
	}
	try.Must(t, to.SetReadDeadline(time.Now().Add(limit)))
	buf := make([]byte, 10)
	size, src, err := to.ReadFrom(buf)
	return err == nil && string(buf[:size]) == "hello" && src.String() == as.String()
}
