package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/eventloop"
	"fencepost/internal/monotime"
	"fencepost/internal/wire"
	"fencepost/soak/rig/try"
)

const pointSelect = "SELECT abalance FROM pgbench_accounts WHERE aid = "

// saturator is both ends of a pooler. Its server answers point SELECTs from memory, and passes all else to a real one, so that logins and
// the catalog are genuine.
type saturator struct {
	place
	// queries are taken in turn.
	queries [][]byte
	answer  []byte
}

func startSaturator(at place, listener net.Listener, realServer string) *saturator {
	s := &saturator{place: at}
	for account := range 1000 {
		s.queries = append(s.queries, wire.AppendQuery(nil, fmt.Sprint(pointSelect, 100_000+account, ";")))
	}
	for _, m := range []pgproto3.BackendMessage{
		&pgproto3.RowDescription{Fields: []pgproto3.FieldDescription{{Name: []byte("abalance")}}},
		&pgproto3.DataRow{Values: [][]byte{[]byte("0")}},
		&pgproto3.CommandComplete{CommandTag: []byte("SELECT 1")},
		&pgproto3.ReadyForQuery{TxStatus: wire.TxIdle},
	} {
		s.answer = try.Get(m.Encode(s.answer))
	}
	accept := func(socket eventloop.Socket) {
		fromPooler, fromServer := &relay{answer: s.answer}, &relay{}
		fromServer.to = try.Get(at.loop.Adopt(socket, fromPooler, nil))
		fromPooler.to = at.adopt(try.Get(net.Dial("tcp", realServer)), fromServer)
	}
	at.on(func() { try.Get(at.loop.Listen(listener, accept, nil)) })
	return s
}

// relay is one direction between a pooler and the real server. If it has an answer, point SELECTs get that.
type relay struct {
	neverBlocked
	to     *eventloop.Conn
	answer []byte
}

func (r *relay) OnData(c *eventloop.Conn, p []byte) {
	if r.answer != nil && bytes.HasPrefix(p[min(wire.HeaderSize, len(p)):], []byte(pointSelect)) {
		c.Write(r.answer)
	} else {
		r.to.Write(p)
	}
}

func (r *relay) OnClosed(c *eventloop.Conn, _ error) {
	c.Close()
	r.to.CloseFlushed(time.Second)
}

// obey runs a load for each line "ADDRESS USER DATABASE CLIENTS NANOSECONDS". It answers with a line that has the number of transactions,
// the Unix times of their beginning and end, and sampled latencies, all in nanoseconds.
func (s *saturator) obey(in io.Reader, out io.Writer) (err error) {
	defer try.Catch(&err)
	try.Get(fmt.Fprintln(out, "ready"))
	for lines := bufio.NewScanner(in); lines.Scan(); {
		var address, user, database string
		var clients int
		l := &load{saturator: s, done: make(chan error, 1)}
		try.Get(fmt.Sscan(lines.Text(), &address, &user, &database, &clients, &l.length))
		try.To(l.run(address, user, database, clients))
		report := []any{l.transactions, l.began.ToTime().UnixNano(), l.began.Add(l.length).ToTime().UnixNano()}
		for _, latency := range l.latencies {
			report = append(report, int64(latency))
		}
		try.Get(fmt.Fprintln(out, report...))
	}
	return nil
}

// load is some clients, each of which sends its next query when it has the answer to the last.
type load struct {
	*saturator
	length time.Duration
	done   chan error

	clients []*loadClient
	// greeted and finished count clients.
	greeted, finished int
	began             monotime.Time
	transactions      int
	latencies         []time.Duration
}

// sampleEvery is the number of transactions for each latency that is kept.
const sampleEvery = 64

func (l *load) run(address, user, database string, clients int) error {
	login := &pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": user, "database": database}}
	startup := try.Get(login.Encode(nil))
	for range clients {
		l.clients = append(l.clients, &loadClient{load: l})
	}
	for _, c := range l.clients {
		nc := try.Get(net.Dial("tcp", address))
		l.on(func() {
			c.conn = l.adopt(nc, c)
			c.conn.Write(startup)
		})
	}
	err := <-l.done
	slices.Sort(l.latencies)
	return err
}

// end reports the first result only.
func (l *load) end(err error) {
	select {
	case l.done <- err:
	default:
	}
}

type loadClient struct {
	neverBlocked
	*load
	conn *eventloop.Conn
	// asked is when the last query was sent, and 0 during the login.
	asked monotime.Time
}

func (c *loadClient) OnData(_ *eventloop.Conn, p []byte) {
	now := c.loop.Clock().Now()
	switch {
	case bytes.Equal(p, c.answer):
		c.answered(now)
	case !bytes.HasSuffix(p, c.answer[len(c.answer)-wire.HeaderSize-1:]): // ReadyForQuery is yet to come
		c.conn.Stash(p)
	case c.asked != 0:
		c.end(fmt.Errorf("a client has got the wrong answer %q", p))
	default:
		c.loggedIn(now)
	}
}

// loggedIn begins the load when all clients are there.
func (l *load) loggedIn(now monotime.Time) {
	l.greeted++
	if l.greeted < len(l.clients) {
		return
	}
	l.began = now
	for _, c := range l.clients {
		c.ask(now)
	}
}

func (c *loadClient) ask(now monotime.Time) {
	c.asked = now
	c.conn.Write(c.queries[c.transactions%len(c.queries)])
}

func (c *loadClient) answered(now monotime.Time) {
	if now.Sub(c.began) >= c.length {
		c.leave()
		return
	}
	c.transactions++
	if c.transactions%sampleEvery == 0 {
		c.latencies = append(c.latencies, now.Sub(c.asked))
	}
	c.ask(now)
}

func (c *loadClient) leave() {
	c.conn.Write(wire.AppendTerminate(nil))
	c.conn.Close()
	c.finished++
	if c.finished == len(c.clients) {
		c.end(nil)
	}
}

func (c *loadClient) OnClosed(_ *eventloop.Conn, err error) {
	c.end(errors.Join(fmt.Errorf("a client has lost its connection after %q", c.conn.Stashed()), err))
	c.conn.Close()
}
