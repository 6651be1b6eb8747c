package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With defer_begin, Fencepost answers a plain BEGIN itself. The client is then inside a transaction without a server connection
// (Frontend.deferredBegin), and the BEGIN goes out in front of its next request. If that request is a plain COMMIT or ROLLBACK, no
// server ever hears of the transaction (docs/dev/decisions/0066-deferred-begin.md).

// usesDeferredBegin reports whether defer_begin is on, or was on when the client's open transaction began.
func (f *Frontend) usesDeferredBegin() bool {
	return f.route.DeferBegin || f.deferredBegin != backend.NoBegin
}

// answerWithoutServer answers an idle client's request p if that begins a transaction, or ends one in which nothing has run. It reports
// whether it has.
func (f *Frontend) answerWithoutServer(p []byte) bool {
	// A client that listens must get no notifications inside a transaction, and a startupReset must see every message.
	if f.mode != Transaction || f.listening != nil || f.session.reset != nil {
		return false
	}
	bare, isBare := f.sessions.reader.ReadBare(p, f.session.prepared())
	if !isBare || !f.route.allowsBare(bare, len(p)) {
		return false
	}
	begins := bare.Kind == sqltext.Begin
	inTransaction := f.deferredBegin != backend.NoBegin
	if begins == inTransaction { // the server has a warning for those
		return false
	}

	now := f.now()
	switch {
	case !begins:
		if f.moved != nil && f.moved.status == wire.TxFailed {
			bare.Tag = "ROLLBACK"
		}
		f.endMove(f.session.Told)
		f.deferredBegin = backend.NoBegin
		f.countTransaction(now.Sub(f.txBegan))
	case bare.IsExtended:
		f.deferredBegin = backend.PortalBegin
	default:
		f.deferredBegin = backend.QueryBegin
	}
	f.txBegan = now
	f.requested = now
	f.sessions.scratch = appendBareAnswer(f.sessions.scratch[:0], bare)
	f.noteBare(bare, p, f.sessions.scratch)
	f.conn.Stash(nil)
	f.conn.Write(f.sessions.scratch)
	return true
}

// allowsBare reports false for a request that the relay would refuse.
func (r *Route) allowsBare(bare request.Bare, length int) bool {
	isTooLong := r.MaxPacket > 0 && length > r.MaxPacket
	return !isTooLong && (bare.IsExtended || !r.NoSimple)
}

// appendBareAnswer appends what a server says to such a request.
func appendBareAnswer(out []byte, bare request.Bare) []byte {
	if bare.ParsedText != nil {
		out = append(out, parseComplete...)
	}
	if bare.IsExtended {
		out = append(out, wire.MsgBindComplete, 0, 0, 0, 4)
	}
	if bare.IsDescribed {
		out = append(out, wire.MsgNoData, 0, 0, 0, 4)
	}
	status := wire.TxIdle
	if bare.Kind == sqltext.Begin {
		status = wire.TxOpen
	}
	return wire.AppendReadyForQuery(wire.AppendCommandComplete(out, bare.Tag), status)
}

// noteBare does to the unnamed statement and to the statistics what relaying the request and its answer would have done.
func (f *Frontend) noteBare(bare request.Bare, sent, answer []byte) {
	switch {
	case bare.ParsedText != nil:
		f.session.statements(f.place).DefineUnnamed(bare.ParsedText)
		f.stats.Parses++
	case !bare.IsExtended:
		f.session.dropUnnamed()
	}
	if bare.IsExtended {
		f.stats.Binds++
	}
	f.stats.Queries++
	f.stats.Query.Observe(0)
	f.stats.Received += uint64(len(sent))
	f.stats.Sent += uint64(len(answer))
	f.sessions.usage.countAnsweredHere(&f.client, &f.session, sent, answer)
}

// sendDeferredBegin sees to it that the server is inside the transaction before it runs the client's request. It reports false if that
// takes a round trip, after which activate is called again.
func (f *Frontend) sendDeferredBegin() bool {
	l := f.lease
	b := l.backend
	if !l.inTransaction() {
		first := f.precedableRequest()
		if first == nil {
			f.ask(&ownQuery{purpose: beforeRequest, messages: f.deferredBegin.AsRequest(), limit: maxAnswers, then: (*Frontend).beginAnswered})
			return false
		}
		if !b.HasPrelude() { // beforeFirstRequest would do the same, but will take the BEGIN for a prelude
			f.session.Reports = b.Reports()
		}
		b.PrecedeWithBegin(f.deferredBegin, first, f.session.Told)
	}
	l.journal.BeginDeferred(&f.route.Failover)
	if l.receipts != nil {
		l.receipts.Query(outcome.Statement{Class: outcome.Begin}, nil)
	}
	f.deferredBegin = backend.NoBegin
	return true
}

func (f *Frontend) beginAnswered(answers []byte) {
	if e := firstError(answers); e != nil {
		f.giveBack(pool.Dirty)
		f.refuse(e)
		return
	}
	f.activate()
}

// failDeferredTransaction is for a client whose first request in such a transaction gets no server. As after any error in a
// transaction, the client must roll back.
func (f *Frontend) failDeferredTransaction(e *pgerr.Error) {
	f.endMove(f.session.Told)
	f.deferredBegin = backend.NoBegin
	f.loss = &loss{client: &f.client, outcome: replay.RolledBack, isRecorded: true} // no server was lost, so there is nothing to record
	f.failTransaction(e)
}
