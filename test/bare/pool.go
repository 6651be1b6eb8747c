package main

import (
	"context"
	"net"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/eventloop"
	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

// pool gives each transaction a server connection, and does nothing else. A client must log in without TLS or a password, send each
// request in one write, and wait for its answer. It must not leave inside a transaction.
type pool struct {
	greeting []byte
	idle     []*server
	// first and last are the ends of the queue.
	first, last *client
}

type client struct {
	neverBlocked
	pool      *pool
	conn      *eventloop.Conn
	isGreeted bool
	server    *server // nil between transactions
	request   []byte  // while it is in the queue
	next      *client
}

type server struct {
	neverBlocked
	pool   *pool
	conn   *eventloop.Conn
	client *client
}

func startPool(at place, listener net.Listener, serverURL string, size int) {
	p := &pool{}
	for range size {
		session := try.Get(try.Get(pgconn.Connect(context.Background(), serverURL)).Hijack())
		p.greeting = wire.AppendAuthenticationOk(nil)
		for name, value := range session.ParameterStatuses {
			p.greeting = wire.AppendParameterStatus(p.greeting, name, value)
		}
		p.greeting = wire.AppendReadyForQuery(p.greeting, wire.TxIdle)
		s := &server{pool: p}
		at.on(func() { s.conn = at.adopt(session.Conn, s) })
		p.idle = append(p.idle, s)
	}
	accept := func(socket eventloop.Socket) {
		c := &client{pool: p}
		c.conn = try.Get(at.loop.Adopt(socket, c, nil))
	}
	at.on(func() { try.Get(at.loop.Listen(listener, accept, nil)) })
}

func (c *client) OnData(_ *eventloop.Conn, request []byte) {
	const sslRequestLen = 8
	p := c.pool
	switch {
	case !c.isGreeted && len(request) == sslRequestLen:
		c.conn.Write([]byte("N"))
	case !c.isGreeted:
		c.isGreeted = true
		c.conn.Write(p.greeting)
	case request[0] == wire.MsgTerminate:
		c.conn.Close()
	case c.server != nil:
		c.server.conn.Write(request)
	case len(p.idle) > 0:
		s := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]
		s.serve(c, request)
	default:
		c.request = append(c.request[:0], request...)
		p.enqueue(c)
	}
}

func (c *client) OnClosed(*eventloop.Conn, error) { c.conn.Close() }

func (p *pool) enqueue(c *client) {
	c.next = nil
	if p.first == nil {
		p.first = c
	} else {
		p.last.next = c
	}
	p.last = c
}

func (s *server) serve(c *client, request []byte) {
	s.client, c.server = c, s
	s.conn.Write(request)
}

func (s *server) OnData(_ *eventloop.Conn, answer []byte) {
	length, endsTransaction := 0, false
	for m := range wire.Messages(answer) {
		length += len(m.Whole)
		endsTransaction = m.Type == wire.MsgReadyForQuery && m.Body[0] == wire.TxIdle
	}
	s.client.conn.Write(answer[:length])
	s.conn.Stash(answer[length:])
	if !endsTransaction {
		return
	}
	s.client.server = nil
	if p := s.pool; p.first == nil {
		p.idle = append(p.idle, s)
	} else {
		c := p.first
		p.first = c.next
		s.serve(c, c.request)
	}
}

func (s *server) OnClosed(_ *eventloop.Conn, err error) { panic(err) }
