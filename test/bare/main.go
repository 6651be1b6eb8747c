// Command bare has two programs for soak/bench that do as little as they can, on Fencepost's event loop. They trust their peers, and
// are never installed.
//
//	bare pool LISTEN SERVER_URL SIZE    the least that a transaction pooler can do
//	bare saturate LISTEN SERVER         clients and a server that cost less than the pooler between them
package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"

	"fencepost/internal/eventloop"
	"fencepost/soak/rig/try"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bare:", err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	defer try.Catch(&err)
	switch {
	case len(args) == 4 && args[0] == "pool":
		startPool(newPlace(), try.Get(net.Listen("tcp", args[1])), args[2], try.Get(strconv.Atoi(args[3])))
		select {}
	case len(args) == 3 && args[0] == "saturate":
		s := startSaturator(newPlace(), try.Get(net.Listen("tcp", args[1])), args[2])
		return s.obey(os.Stdin, os.Stdout)
	}
	return errors.New("usage: bare pool LISTEN SERVER_URL SIZE, or bare saturate LISTEN SERVER")
}

// place is one event loop. Its methods end the run by package try.
type place struct {
	group *eventloop.Group
	loop  eventloop.Loop
}

func newPlace() place {
	exit := func(reason any, stack []byte) {
		fmt.Fprintf(os.Stderr, "bare: %v\n%s", reason, stack)
		os.Exit(1)
	}
	group := try.Get(eventloop.NewGroup(eventloop.Options{Kind: eventloop.Auto, Panicked: exit}))
	return place{group, group.Loop(0)}
}

// on runs fn on the loop, and waits for it.
func (p place) on(fn func()) {
	done := make(chan struct{})
	p.loop.Post(func() {
		fn()
		close(done)
	})
	<-done
}

// adopt must be called on the loop.
func (p place) adopt(nc net.Conn, h eventloop.Handler) *eventloop.Conn {
	return try.Get(p.loop.Adopt(try.Get(p.group.Socket(nc)), h, nil))
}

// neverBlocked is a part of each handler here. They send so little that they need not wait for a socket.
type neverBlocked struct{}

func (neverBlocked) OnDrained(*eventloop.Conn) {}
