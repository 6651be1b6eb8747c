package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/raw"
	"fencepost/soak/rig/try"
)

// client sends each request in one write, and waits for the answer before it sends the next. Its methods end the run by package try.
type client struct {
	*raw.Conn
	addr         string
	transactions int
}

func connect(ctx context.Context, addr string) *client {
	c := &client{addr: addr}
	c.logIn(ctx)
	return c
}

func (c *client) logIn(ctx context.Context) {
	login := raw.Login{Addr: c.addr, User: role, Password: password, Database: database}
	c.Conn = try.Get(raw.Open(ctx, login, new(raw.Meter)))
}

// logOut waits until Fencepost has closed the connection, so that the end of this session never shares a turn with the next login.
func (c *client) logOut() {
	defer c.Socket.Close()
	deadline := time.Now().Add(waitLimit)
	try.To(c.Send(deadline, &pgproto3.Terminate{}))
	try.To(c.Socket.SetReadDeadline(deadline))
	try.Get(io.Copy(io.Discard, c.In))
}

// prepare must be called once before a load is run.
func (c *client) prepare(l load) {
	if l.prepared != nil {
		c.send(request{l.prepared, &pgproto3.Sync{}})
	}
}

func (c *client) run(ctx context.Context, l load, transactions int) {
	for range transactions {
		try.To(ctx.Err())
		if l.reconnects {
			c.logOut()
			c.logIn(ctx)
		}
		for _, r := range c.nextTransaction(l) {
			c.send(r)
		}
	}
}

// nextTransaction uses another account each time, because pgbench hardly ever repeats a text either. All accounts have the same length.
func (c *client) nextTransaction(l load) []request {
	account := fmt.Sprint(firstAccount + c.transactions%accounts)
	c.transactions++
	return l.transaction(account)
}

func (c *client) send(r request) {
	reply := try.Get(c.Ask(waitLimit, r...))
	if failures := reply.Segments[0].Errors; len(failures) > 0 {
		try.To(&failures[0])
	}
}
