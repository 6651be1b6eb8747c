package frontend

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/internal/queries"
	"fencepost/internal/wire"
)

// usage tells the server connections of a loop what their holders send and are answered, for SHOW HOLDERS and SHOW QUERIES. What is known
// of a lease is the backend's, so a client pays nothing for it. It must be shown the answers to exactly those messages that it was shown.
type usage struct {
	table   queries.Table
	refusal queries.Lease // memory for unserved
}

func poolOf(c *client) queries.Pool {
	return queries.Pool{Database: c.route.Pool.Database, User: c.route.Pool.ServerUser}
}

// begin starts a lease that was asked for at a moment.
func (*usage) begin(c *client, b *backend.Backend, asked moment) {
	now := c.now()
	b.Usage.Begin(poolOf(c), time.Duration(now), now.Sub(asked))
}

// request precedes the messages to a server at rest.
func (u *usage) request(c *client, o *own, b *backend.Backend) {
	b.Usage.Request(u.counts(c), time.Duration(c.now()))
	if b.UsageParams != o.Params {
		b.UsageParams, b.Usage.Application = o.Params, c.deps.Names.Value(o.Params, applicationName)
	}
}

// counts is the table, or nil without track_queries.
func (u *usage) counts(c *client) *queries.Table {
	if !c.deps.Settings.Load().TrackQueries {
		return nil
	}
	return &u.table
}

func statementsOf(c *client, o *own) queries.Statements {
	if c.mode == Session || o.names == nil {
		return nil
	}
	return o.names
}

// sent takes a piece of a message.
func (*usage) sent(c *client, o *own, b *backend.Backend, m *wire.Fragment) {
	b.Usage.Sent(m, time.Duration(c.now()), statementsOf(c, o))
}

// sentWhole takes the whole messages that p begins with.
func sentWhole(l *queries.Lease, p []byte, now moment, known queries.Statements) {
	for len(p) >= wire.HeaderSize {
		size := messageSize(p)
		if uint(size) > uint(len(p)-wire.HeaderSize) {
			return
		}
		l.Sent(&wire.Fragment{Type: p[0], First: true, Last: true, Len: size, Body: p[wire.HeaderSize:][:size]}, time.Duration(now), known)
		p = p[wire.HeaderSize+size:]
	}
}

// answered takes what the server says to them, after the tracker.
func (*usage) answered(c *client, b *backend.Backend, p []byte) {
	b.Usage.Answered(p, time.Duration(c.now()), queries.Server{AtRest: b.Tracker.AtRest(), Idle: b.Tracker.Idle()})
}

func (*usage) end(c *client, b *backend.Backend) { b.Usage.End(time.Duration(c.now())) }

// refused counts the request in the client's stash, which has waited in vain since a moment.
func (u *usage) refused(c *client, o *own, asked moment) {
	u.unserved(c, o, asked, c.conn.Stashed()).End(time.Duration(c.now()))
}

// unserved begins the lease of a request that no server gets.
func (u *usage) unserved(c *client, o *own, asked moment, request []byte) *queries.Lease {
	l, now := &u.refusal, c.now()
	l.Begin(poolOf(c), time.Duration(now), now.Sub(asked))
	l.Request(u.counts(c), time.Duration(now))
	l.Application = c.deps.Names.Value(o.Params, applicationName)
	sentWhole(l, request, now, statementsOf(c, o))
	return l
}
