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
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With defer_begin, or in a congested pool, Fencepost answers a BEGIN itself. The client is then inside a transaction without a server
// connection (Frontend.opening), and the BEGIN goes out in front of its next request. If that request is a plain COMMIT or ROLLBACK, the
// transaction never reaches a server (docs/dev/decisions/0040-preludes.md).

// pendingBegin describes a transaction that is open for the client but not on any server. It holds what is needed to open the transaction
// on the client's next server connection.
type pendingBegin struct {
	begin backend.DeferredBegin
	// moved is used instead of begin for a transaction that has left its server connection, such as a READ ONLY transaction that has left
	// its standby (reopentxnonprimary.go).
	moved *standby.TxnMovingToPrimary
}

// deferredBegins has a shared pendingBegin for each combination of transaction modes and form, so that deferring a BEGIN does not allocate.
var deferredBegins = func() (all [sqltext.TxnModesCount][backend.BeginFormCount]*pendingBegin) {
	for modes := range sqltext.TxnModesCount {
		for form := backend.SimpleQueryBegin; form < backend.BeginFormCount; form++ {
			all[modes][form] = &pendingBegin{begin: backend.DeferredBegin{Form: form, Modes: modes}}
		}
	}
	return all
}()

// pendingBeginFor returns the shared pendingBegin for begin, or nil if its form is backend.NoBegin.
func pendingBeginFor(begin backend.DeferredBegin) *pendingBegin {
	return deferredBegins[begin.Modes][begin.Form]
}

// usesDeferredBegin reports whether BEGINs are being deferred, or the client is inside a transaction whose BEGIN is still deferred.
func (f *Frontend) usesDeferredBegin() bool {
	return f.Route.DeferBegin || f.opening != nil || f.Stats.Congested > 0
}

// readBeginOrEnd parses the request p, and reports whether it can be answered without a server. For that, p must do nothing but begin or
// end a transaction. A transaction that it ends must be one whose BEGIN is still deferred, so that no server has it open
// (Frontend.opening).
func (f *Frontend) readBeginOrEnd(p []byte) (request.BareTxnControl, bool) {
	// A client that uses LISTEN must get no notifications inside a transaction, and a resetrewrite.Rewriter must see every message.
	if f.Mode != shared.TransactionMode || f.listening != nil || f.reset != nil {
		return request.BareTxnControl{}, false
	}
	bare, isBare := f.Reader.ReadBareTxnControl(p, f.session.PreparedLookup())
	if !isBare || bare.TransactionModes != 0 && f.beginNeedsServer(bare.TransactionModes) {
		return bare, false
	}
	begins := bare.Kind == sqltext.KindBegin
	inTransaction := f.opening != nil
	// dbt sends a second BEGIN after its driver's, also before it cancels its queries. A second BEGIN without modes changes nothing.
	isAnswerable := begins != inTransaction || begins && bare.TransactionModes == 0 && f.opening.moved == nil
	return bare, isAnswerable && routeAllowsRequest(f.Route, bare.IsExtended, len(p))
}

// beginNeedsServer reports whether a BEGIN with these modes cannot be deferred, because they decide which server runs the transaction, or
// because the server may refuse them.
func (f *Frontend) beginNeedsServer(modes sqltext.TxnModes) bool {
	choosesServer := modes.IsReadOnly() && f.readsMayUseStandbys()
	mayBeRefused := modes.NeedsPrimary() && f.Target != lane.ReadWrite
	return choosesServer || mayBeRefused
}

// answerBeginOrEndLocally answers an idle client's request p without a server, if readBeginOrEnd allows it. It reports whether p was
// answered.
func (f *Frontend) answerBeginOrEndLocally(p []byte) bool {
	bare, isBare := f.readBeginOrEnd(p)
	if !isBare {
		return false
	}

	now := f.Now()
	form := backend.SimpleQueryBegin
	if bare.IsExtended && !bare.ClosesPortal {
		form = backend.ExtendedQueryBegin
	}
	var warning *pgerr.Error
	status := wire.TxOpen
	switch {
	case bare.Kind != sqltext.KindBegin:
		if moved := f.opening.moved; moved != nil && moved.TxStatus == wire.TxFailed {
			bare.CommandTag = "ROLLBACK"
		}
		f.clearPendingBegin(f.session.ReportedParams)
		f.countTransaction(now.Sub(f.txBegan))
		f.txBegan = now
		status = wire.TxIdle
	case f.opening == nil:
		f.opening = pendingBeginFor(backend.DeferredBegin{Form: form, Modes: bare.TransactionModes})
		f.txBegan = now
	default:
		f.opening = pendingBeginFor(backend.DeferredBegin{Form: form, Modes: f.opening.begin.Modes})
		warning = pgerr.AlreadyInTransaction()
	}
	f.requested = now
	f.Scratch = wire.AppendReadyForQuery(appendBeginOrEndAnswers(f.Scratch[:0], p, bare.CommandTag, warning), status)
	f.recordLocalBeginOrEnd(bare, p, f.Scratch)
	f.Conn.Stash(nil)
	f.Conn.Write(f.Scratch)
	return true
}

// appendBeginOrEndAnswers appends the answers that a server would give to the request p, which only begins or ends a transaction. It omits
// the ReadyForQuery. warning may be nil.
func appendBeginOrEndAnswers(out, p []byte, tag string, warning *pgerr.Error) []byte {
	for m := range wire.Messages(p) {
		switch m.Type {
		case wire.MsgParse:
			out = append(out, client.ParseCompleteMessage...)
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

// recordLocalBeginOrEnd updates the client's prepared statements and the statistics as if the request and its answer had been relayed.
func (f *Frontend) recordLocalBeginOrEnd(bare request.BareTxnControl, sent, answer []byte) {
	switch {
	case bare.ParsedText != nil:
		f.session.EnsurePreparedNames(f.LoopState).DefineUnnamedLocally(bare.ParsedText)
		f.Stats.Parses++
	case !bare.IsExtended:
		f.session.DropUnnamedStatement()
	}
	if bare.IsExtended {
		f.Stats.Binds++
	}
	if bare.DescribesPortal {
		f.session.DescribesPortals = true
	}
	f.Stats.Queries++
	f.Stats.Query.Observe(0)
	f.Stats.Received += uint64(len(sent))
	f.Stats.Sent += uint64(len(answer))
	f.QueryStats.CountLocalAnswer(&f.Client, &f.session, sent, answer)
	for _, name := range bare.ClosedStatements {
		f.localStatements().Forget(name)
	}
}

// sendDeferredBegin makes sure that the server opens the transaction before it runs the client's request. It returns false if the BEGIN
// needs a round trip of its own, after which sendFirstRequest is called again.
func (f *Frontend) sendDeferredBegin() bool {
	l := f.lease
	b := l.Backend
	if !l.InTransaction() {
		first := f.requestForPrelude()
		if first == nil {
			f.runInternalQuery(relay.NewInternalBatch(relay.BeforeRequest, f.opening.begin.AsStandaloneRequest()), (*Frontend).onDeferredBeginAnswered)
			return false
		}
		// Without a prelude, Lease.RecordParamsBeforeFirstRequest makes this assignment. But it runs after the BEGIN is queued, takes the BEGIN for a
		// prelude, and so skips the assignment.
		if !b.HasPrelude() {
			f.session.Untracked = b.Session.UntrackedParams()
		}
		b.QueueDeferredBegin(f.opening.begin, first, f.session.ReportedParams)
	}
	l.Journal.NoteDeferredBegin(&f.Route.Failover, f.opening.begin.Modes)
	if l.receipts != nil {
		l.receipts.NoteDeferredBegin()
	}
	f.opening = nil
	return true
}

func (f *Frontend) onDeferredBeginAnswered(answers []byte) {
	if e := relay.FirstError(answers); e != nil {
		f.checkIn(pool.Dirty)
		f.refuseRequest(e)
		return
	}
	f.sendFirstRequest()
}

// failDeferredTransaction fails a transaction that is not open on any server, because its next request cannot be sent. As after any error
// in a transaction, the client must roll back.
func (f *Frontend) failDeferredTransaction(e *pgerr.Error) {
	f.clearPendingBegin(f.session.ReportedParams)
	f.follow(f.failover.EmulateFailedTransaction(failoverSession{f}, e.WithAbortedTxnHint(), false))
}

// routeAllowsRequest returns false for a request that the relay would refuse, because it is too long or because the route disables simple
// queries.
func routeAllowsRequest(r *shared.Route, isExtended bool, length int) bool {
	isTooLong := r.MaxPacketSize > 0 && length > r.MaxPacketSize
	return !isTooLong && (isExtended || !r.DisableSimpleQuery)
}
