package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/frontend/standby"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With defer_begin, or in a congested pool, Fencepost answers a BEGIN itself. The client is then inside a transaction without a
// server connection (Frontend.opening), and the BEGIN goes out in front of its next request. If that request is a plain COMMIT or ROLLBACK,
// no server ever hears of the transaction (docs/dev/decisions/0040-preludes.md).

// opening is what opens a client's transaction on its next connection, while no server has that transaction.
type opening struct {
	begin backend.Begin
	// moved takes the place of the BEGIN for a READ ONLY transaction that has left its standby (move.go).
	moved *standby.MovedTransaction
}

// deferredBegins spares each transaction an allocation.
var deferredBegins = func() (all [sqltext.AllModes][backend.BeginForms]*opening) {
	for modes := range sqltext.AllModes {
		for form := backend.QueryBegin; form < backend.BeginForms; form++ {
			all[modes][form] = &opening{begin: backend.Begin{Form: form, Modes: modes}}
		}
	}
	return all
}()

// openingOf returns nil for backend.NoBegin.
func openingOf(begin backend.Begin) *opening { return deferredBegins[begin.Modes][begin.Form] }

// usesDeferredBegin reports whether a BEGIN is deferred now, or was when the client's open transaction began.
func (f *Frontend) usesDeferredBegin() bool {
	return f.Route.DeferBegin || f.opening != nil || f.Stats.Congested > 0
}

// readBare reports whether the request p begins a transaction, or ends one in which nothing has run, and needs no server for that.
func (f *Frontend) readBare(p []byte) (request.Bare, bool) {
	// A client that listens must get no notifications inside a transaction, and a Redirection must see every message.
	if f.Mode != shared.Transaction || f.listening != nil || f.reset != nil {
		return request.Bare{}, false
	}
	bare, isBare := f.Reader.ReadBare(p, f.session.Prepared())
	if !isBare || bare.Modes != 0 && f.needsServerFor(bare.Modes) {
		return bare, false
	}
	begins := bare.Kind == sqltext.Begin
	inTransaction := f.opening != nil
	// dbt sends a BEGIN after its driver's, also before it cancels its queries. Without modes, that changes nothing.
	isAnswerable := begins != inTransaction || begins && bare.Modes == 0 && f.opening.moved == nil
	return bare, isAnswerable && relayAllows(f.Route, bare.IsExtended, len(p))
}

// needsServerFor reports whether the modes of a BEGIN choose its server, or may be refused by it.
func (f *Frontend) needsServerFor(modes sqltext.Modes) bool {
	choosesServer := modes.IsReadOnly() && f.readsMayUseStandbys()
	mayBeRefused := modes.NeedsPrimary() && f.Target != lane.ReadWrite
	return choosesServer || mayBeRefused
}

// answerWithoutServer answers an idle client's request p if readBare allows that, and reports whether it has.
func (f *Frontend) answerWithoutServer(p []byte) bool {
	bare, isBare := f.readBare(p)
	if !isBare {
		return false
	}

	now := f.Now()
	form := backend.QueryBegin
	if bare.IsExtended && !bare.ClosesPortal {
		form = backend.PortalBegin
	}
	var warning *pgerr.Error
	status := wire.TxOpen
	switch {
	case bare.Kind != sqltext.Begin:
		if moved := f.opening.moved; moved != nil && moved.Status == wire.TxFailed {
			bare.Tag = "ROLLBACK"
		}
		f.endOpening(f.session.Told)
		f.countTransaction(now.Sub(f.txBegan))
		f.txBegan = now
		status = wire.TxIdle
	case f.opening == nil:
		f.opening = openingOf(backend.Begin{Form: form, Modes: bare.Modes})
		f.txBegan = now
	default:
		f.opening = openingOf(backend.Begin{Form: form, Modes: f.opening.begin.Modes})
		warning = pgerr.AlreadyInTransaction()
	}
	f.requested = now
	f.Scratch = wire.AppendReadyForQuery(appendBareAnswers(f.Scratch[:0], p, bare.Tag, warning), status)
	f.noteBare(bare, p, f.Scratch)
	f.Conn.Stash(nil)
	f.Conn.Write(f.Scratch)
	return true
}

// appendBareAnswers appends what a server says to such a request p, except for the ReadyForQuery. warning may be nil.
func appendBareAnswers(out, p []byte, tag string, warning *pgerr.Error) []byte {
	for m := range wire.Messages(p) {
		switch m.Type {
		case wire.MsgParse:
			out = append(out, client.ParseComplete...)
		case wire.MsgBind:
			out = append(out, wire.MsgBindComplete, 0, 0, 0, 4)
		case wire.MsgDescribe:
			out = append(out, wire.MsgNoData, 0, 0, 0, 4)
		case wire.MsgClose:
			out = append(out, wire.MsgCloseComplete, 0, 0, 0, 4)
		case wire.MsgExecute, wire.MsgQuery:
			if warning != nil {
				out = wire.AppendWarning(out, warning)
			}
			out = wire.AppendCommandComplete(out, tag)
		}
	}
	return out
}

// noteBare does to the client's statements and to the statistics what relaying the request and its answer would have done.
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
	if bare.IsDescribed {
		f.session.DescribesPortals = true
	}
	f.Stats.Queries++
	f.Stats.Query.Observe(0)
	f.Stats.Received += uint64(len(sent))
	f.Stats.Sent += uint64(len(answer))
	f.Counts.CountAnsweredHere(&f.Client, &f.session, sent, answer)
	for _, name := range bare.Closed {
		f.offlineStatements().Forget(name)
	}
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
	l.Journal.BeginDeferred(&f.Route.Failover, f.opening.begin.Modes)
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
	f.failTransaction(e.InTransaction())
}

// relayAllows reports false for a request that the relay would refuse.
func relayAllows(r *shared.Route, isExtended bool, length int) bool {
	isTooLong := r.MaxPacket > 0 && length > r.MaxPacket
	return !isTooLong && (isExtended || !r.NoSimple)
}
