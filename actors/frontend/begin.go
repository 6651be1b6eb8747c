package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With defer_begin, Fencepost answers a plain BEGIN itself. The client is then inside a transaction without a server connection
// (Frontend.opening), and the BEGIN goes out in front of its next request. If that request is a plain COMMIT or ROLLBACK, no
// server ever hears of the transaction (docs/dev/decisions/0040-preludes.md).

// opening is what opens a client's transaction on its next connection, while no server has that transaction.
type opening struct {
	begin backend.Begin
	// moved takes the place of the BEGIN for a READ ONLY transaction that has left its standby (move.go).
	moved *standby.MovedTransaction
}

// deferredBegins are the openings of a plain BEGIN. There is none for backend.NoBegin.
var deferredBegins = [...]*opening{backend.QueryBegin: {begin: backend.QueryBegin}, backend.PortalBegin: {begin: backend.PortalBegin}}

// usesDeferredBegin reports whether defer_begin is on, or was on when the client's open transaction began.
func (f *Frontend) usesDeferredBegin() bool {
	return f.Route.DeferBegin || f.opening != nil
}

// answerWithoutServer answers an idle client's request p if that begins a transaction, or ends one in which nothing has run. It reports
// whether it has.
func (f *Frontend) answerWithoutServer(p []byte) bool {
	// A client that listens must get no notifications inside a transaction, and a Redirection must see every message.
	if f.Mode != shared.Transaction || f.listening != nil || f.reset != nil {
		return false
	}
	bare, isBare := f.Reader.ReadBare(p, f.session.Prepared())
	if !isBare || !allowsBare(f.Route, bare, len(p)) {
		return false
	}
	begins := bare.Kind == sqltext.Begin
	inTransaction := f.opening != nil
	if begins == inTransaction { // the server has a warning for those
		return false
	}

	now := f.Now()
	switch {
	case !begins:
		if moved := f.opening.moved; moved != nil && moved.Status == wire.TxFailed {
			bare.Tag = "ROLLBACK"
		}
		f.endOpening(f.session.Told)
		f.countTransaction(now.Sub(f.txBegan))
	case bare.IsExtended:
		f.opening = deferredBegins[backend.PortalBegin]
	default:
		f.opening = deferredBegins[backend.QueryBegin]
	}
	f.txBegan = now
	f.requested = now
	f.Scratch = appendBareAnswer(f.Scratch[:0], bare)
	f.noteBare(bare, p, f.Scratch)
	f.Conn.Stash(nil)
	f.Conn.Write(f.Scratch)
	return true
}

// appendBareAnswer appends what a server says to such a request.
func appendBareAnswer(out []byte, bare request.Bare) []byte {
	if bare.ParsedText != nil {
		out = append(out, client.ParseComplete...)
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
		f.session.Statements(f.Place).DefineUnnamed(bare.ParsedText)
		f.Stats.Parses++
	case !bare.IsExtended:
		f.session.DropUnnamed()
	}
	if bare.IsExtended {
		f.Stats.Binds++
	}
	f.Stats.Queries++
	f.Stats.Query.Observe(0)
	f.Stats.Received += uint64(len(sent))
	f.Stats.Sent += uint64(len(answer))
	f.Counts.CountAnsweredHere(&f.Client, &f.session, sent, answer)
}

// sendDeferredBegin sees to it that the server is inside the transaction before it runs the client's request. It reports false if that
// takes a round trip, after which activate is called again.
func (f *Frontend) sendDeferredBegin() bool {
	l := f.lease
	b := l.Backend
	if !l.InTransaction() {
		first := f.precedableRequest()
		if first == nil {
			f.ask(relay.OwnMessages(relay.BeforeRequest, f.opening.begin.AsRequest()), (*Frontend).beginAnswered)
			return false
		}
		if !b.HasPrelude() { // BeforeFirstRequest would do the same, but will take the BEGIN for a prelude
			f.session.Reports = b.Reports()
		}
		b.PrecedeWithBegin(f.opening.begin, first, f.session.Told)
	}
	l.Journal.BeginDeferred(&f.Route.Failover)
	if l.receipts != nil {
		l.receipts.NoteDeferredBegin()
	}
	f.opening = nil
	return true
}

func (f *Frontend) beginAnswered(answers []byte) {
	if e := relay.FirstError(answers); e != nil {
		f.giveBack(pool.Dirty)
		f.refuse(e)
		return
	}
	f.activate()
}

// failDeferredTransaction is for a client whose first request in such a transaction gets no server. As after any error in a
// transaction, the client must roll back.
func (f *Frontend) failDeferredTransaction(e *pgerr.Error) {
	f.endOpening(f.session.Told)
	f.loss = &loss{Client: &f.Client, outcome: replay.RolledBack, isRecorded: true} // no server was lost, so there is nothing to record
	f.failTransaction(e)
}

// allowsBare reports false for a request that the relay would refuse.
func allowsBare(r *shared.Route, bare request.Bare, length int) bool {
	isTooLong := r.MaxPacket > 0 && length > r.MaxPacket
	return !isTooLong && (bare.IsExtended || !r.NoSimple)
}
