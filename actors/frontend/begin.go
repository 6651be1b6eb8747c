package frontend

import (
	"bytes"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/queries"
	"fencepost/internal/replay"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With defer_begin a bare BEGIN is answered here. The client is then inside a block without a server connection (Frontend.begun), until the
// BEGIN goes out in front of its next request (docs/decisions/0066-deferred-begin.md).

// bare is a request that is one sqltext.Bare statement and nothing else.
type bare struct {
	kind      sqltext.Kind // Opaque: the request is another
	tag       string
	way       backend.Begin
	parsed    []byte // the text of its Parse, if it has one
	described bool
}

// readBare looks at all that a client has sent. With more behind the request the client does not wait for its answer, and nothing is gained.
func (o *own) readBare(c *client, p []byte) (r bare) {
	typ, body, rest := wholeMessage(p)
	switch {
	case c.route.MaxPacket > 0 && len(p) > c.route.MaxPacket:
	case typ == wire.MsgQuery && len(rest) == 0 && !c.route.NoSimple && bytes.IndexByte(body, 0) == len(body)-1:
		r.kind, r.tag = sqltext.Bare(body)
		r.way = backend.QueryBegin
	case typ == wire.MsgParse && len(body) > 0 && body[0] == 0:
		if name, described, ok := runsOnce(rest); ok && len(name) == 0 {
			r = bareText(body[1:], described)
			r.parsed = body[1:]
		}
	case typ == wire.MsgBind && o.names != nil:
		if name, described, ok := runsOnce(p); ok && !o.names.Facts(name).Is(sqltext.Plain) {
			r = bareText(o.names.AppendText(c.sessions.scratch[:0], name), described)
		}
	}
	return r
}

// bareText takes the text of a Parse, which must declare no parameters.
func bareText(text []byte, described bool) bare {
	r := bare{way: backend.PortalBegin, described: described}
	if _, types, _ := bytes.Cut(text, []byte{0}); string(types) == "\x00\x00" {
		r.kind, r.tag = sqltext.Bare(text)
	}
	return r
}

// runsOnce reports whether p is a Bind without parameters, and what executesPortal wants behind it. name is the statement's.
func runsOnce(p []byte) (name []byte, described, ok bool) {
	typ, body, rest := wholeMessage(p)
	if typ != wire.MsgBind || len(body) == 0 || body[0] != 0 {
		return nil, false, false
	}
	name, formats := firstName(body[1:])
	switch string(formats) {
	case "\x00\x00\x00\x00\x00\x00", "\x00\x00\x00\x00\x00\x01\x00\x00", "\x00\x00\x00\x00\x00\x01\x00\x01":
		described, ok = executesPortal(rest)
	}
	return name, described, ok
}

// executesPortal reports whether p is an Execute of the unnamed portal and a Sync, with at most its Describe in front.
func executesPortal(p []byte) (described, ok bool) {
	const describe, execute, sync = "D\x00\x00\x00\x06P\x00", "E\x00\x00\x00\x09\x00", "S\x00\x00\x00\x04"
	p, described = bytes.CutPrefix(p, []byte(describe))
	return described, len(p) == len(execute)+4+len(sync) && bytes.HasPrefix(p, []byte(execute)) && bytes.HasSuffix(p, []byte(sync))
}

// answer appends what a server says to the request.
func (r *bare) answer(out []byte) []byte {
	if r.parsed != nil {
		out = append(out, parseComplete...)
	}
	if r.way == backend.PortalBegin {
		out = append(out, wire.MsgBindComplete, 0, 0, 0, 4)
	}
	if r.described {
		out = append(out, wire.MsgNoData, 0, 0, 0, 4)
	}
	status := wire.TxIdle
	if r.kind == sqltext.Begin {
		status = wire.TxOpen
	}
	return wire.AppendReadyForQuery(wire.AppendCommandComplete(out, r.tag), status)
}

// defers answers the request p of an idle client if that begins a block, or ends one in which nothing has run. It reports whether it has.
func (f *Frontend) defers(p []byte) bool {
	o := &f.own
	// A listener gets no notifications inside a block, and a way follows every message.
	if f.mode != Transaction || f.listening != nil || o.way != nil {
		return false
	}
	r, now := o.readBare(&f.client, p), f.now()
	switch {
	case r.kind == sqltext.Opaque, (r.kind == sqltext.Begin) == (f.begun != backend.NoBegin): // the server has a warning for those
		return false
	case r.kind == sqltext.Begin:
		f.begun, f.txBegan = r.way, now
	default:
		f.begun = backend.NoBegin
		countTransaction(&f.client, now.Sub(f.txBegan))
	}
	f.requested = now
	f.sessions.scratch = r.answer(f.sessions.scratch[:0])
	o.answeredHere(&f.client, &r, p, f.sessions.scratch)
	f.conn.Stash(nil)
	f.conn.Write(f.sessions.scratch)
	return true
}

// answeredHere does to the unnamed statement and the statistics what a server's answer would have done.
func (o *own) answeredHere(c *client, r *bare, request, answer []byte) {
	switch {
	case r.parsed != nil:
		o.statements(c.place).DefineUnnamed(r.parsed)
		c.stats.Parses++
	case r.way == backend.QueryBegin && o.names != nil:
		o.names.Queried()
	}
	if r.way == backend.PortalBegin {
		c.stats.Binds++
	}
	c.stats.Queries++
	c.stats.Query.Observe(0)
	c.stats.Received += uint64(len(request))
	c.stats.Sent += uint64(len(answer))
	if u := &c.sessions.usage; u.counts(c) != nil {
		now := c.now()
		l := u.unserved(c, o, now, request)
		l.Answered(answer, time.Duration(now), queries.Server{AtRest: true, Idle: true})
		l.End(time.Duration(now))
	}
}

// sendBegin sees to it that the server is inside the block before it runs the client's request. It reports false if that takes a round trip,
// behind which activate comes again.
func (f *Frontend) sendBegin() bool {
	b, o := f.backend, &f.own
	if b.Tracker.Status() == wire.TxIdle {
		request := o.precedable(f.conn.Stashed())
		if request == nil {
			f.ask(&question{errand: before, messages: f.begun.Alone(), limit: maxAnswers, then: func(f *Frontend, answers []byte) {
				if e := firstError(answers); e != nil {
					f.giveBack(pool.Dirty)
					f.refuse(e)
				} else {
					f.activate()
				}
			}})
			return false
		}
		if b.Preceded() == 0 { // as for any request without a prelude
			o.Reports = b.Reports
		}
		f.begun.Precede(b, request, o.Told)
	}
	b.Journal.Begun(&f.route.Failover)
	f.begun, f.unanswered = backend.NoBegin, 0
	return true
}

// unbegun is the failed block of a client whose first request in it gets no server.
func unbegun(c *client) *failover {
	return &failover{client: c, outcome: replay.RolledBack, recorded: true} // no server was lost
}
