package frontend

import (
	"bytes"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file answers a request that is not sent to any server, for example because it has waited too long. The client sees what it would see
// if a server had failed the request: an error at once, and ReadyForQuery when the request's last message has arrived. The session goes on
// if it can.

// skippedRequest describes a refused request while its messages are being discarded.
type skippedRequest struct {
	// isBatch is set once the request has had a message of the extended protocol. Only a Sync ends the request then.
	isBatch bool
	// outcomeUnknown is set if the request was answered with SQLSTATE 08007.
	outcomeUnknown bool
}

// onCheckoutRefused handles the lane's refusal of a checkout.
func (f *Frontend) onCheckoutRefused(m *lane.Refused) {
	if f.phase != phase.Waiting || m.Req != f.req {
		return
	}
	e := m.Err
	if f.session.LoginSettings != client.NoSettings && pgerr.RefusesSetting(e.Code) {
		f.checkOutSharedInstead()
		return
	}
	f.TraceCheckoutWait(f.requested, nil, e)
	if f.failover.CanCheckBuiltinsOnStandby() {
		f.follow(f.failover.CheckBuiltinsOnStandby())
		return
	}
	if f.Deps.Settings.Load().LikePgBouncer && pgerr.LoginDenied(e.Code) {
		e = e.Fatal()
	}
	f.refuseRequest(e)
}

// abandonCheckout ends the wait for a server connection, and refuses the request with e. A grant that is already on its way is given back
// when it arrives.
func (f *Frontend) abandonCheckout(e *pgerr.Error) {
	f.lane.Send(f.Root, &lane.Abandon{Checkout: &f.attempt.Checkout})
	f.attempt = nil
	f.req++
	f.refuseRequest(e)
}

// refuseRequest answers the request at the front of the stash with the error e. It ends the session if the session cannot go on after the
// error. If the request was waiting to be replayed after a lost connection, the client gets the error for that loss instead of e.
func (f *Frontend) refuseRequest(e *pgerr.Error) {
	f.failures++
	if f.failover.IsRecovering() {
		f.follow(f.failover.AbortRecovery(e))
		return
	}
	if f.phase == phase.Waiting && f.startup == nil {
		f.QueryStats.CountRefused(&f.Client, &f.session, f.requested)
	}
	if f.Deps.Settings.Load().LikePgBouncer {
		e = e.LikePgBouncer()
	}
	if f.opening == nil && f.isAtOrdinaryWork() && bytes.HasPrefix(f.Conn.Stashed(), loneSync) {
		e = e.AsFatalForLoneSync()
	}
	endsSession := e.Disposition() == pgerr.End || f.startup != nil
	switch {
	case endsSession:
		f.fail(e)
	case f.opening != nil:
		f.failDeferredTransaction(e)
	case !f.failover.HasLostTransaction() && f.stashOpensPipeline():
		f.fail(e)
	default:
		f.failAndSkipRequest(e)
	}
}

func (f *Frontend) stashOpensPipeline() bool {
	requests := replay.Classifier{Reader: f.Reader, Prepared: f.session.PreparedLookup()}
	return requests.OpensPipelinedTransaction(f.Conn.Stashed(), f.Conn.Quiet)
}

// waitsWithLoneSync reports whether the client waits for a server with nothing but a Sync, which a cancel does not affect.
func (f *Frontend) waitsWithLoneSync() bool {
	waits := f.phase == phase.Waiting || f.ownQuery.hasPurpose(relay.BeforeRequest)
	return waits && bytes.Equal(f.Conn.Stashed(), loneSync)
}

func (f *Frontend) failAndSkipRequest(e *pgerr.Error) {
	f.answerClosesBeforeQuery()
	// A server drops the unnamed statement even if a Query or an unnamed Parse fails. Otherwise the next Bind would run the previous
	// unnamed statement.
	if m, _ := request.FirstMessage(f.Conn.Stashed()); m.Type == wire.MsgQuery || m.IsUnnamedParse() {
		f.session.DropUnnamedStatement()
	}
	f.LogError(e)
	f.NoteError(e)
	f.Conn.Write(wire.AppendError(nil, e))
	f.scanner.Reset()
	f.enter(phase.Skipping)
	f.skipping = skippedRequest{outcomeUnknown: e.Code == pgerr.TransactionOutcomeUnknown}
}

// answerClosesBeforeQuery carries out and answers the Close messages in front of a refused Query, so that the refusal answers the Query
// itself. After an error in answer to a Close, the request would end only with a Sync, which the client does not send.
func (f *Frontend) answerClosesBeforeQuery() {
	closes := request.ClosesBeforeQuery(f.Conn.Stashed())
	if len(closes) == 0 {
		return
	}
	var answers []byte
	for whole := range wire.Messages(closes) {
		m, _ := request.FirstMessage(whole.Whole)
		if object, _ := m.AsDescribeOrClose(); object.IsStatement() {
			f.localStatements().Forget(object.Name)
		}
		answers = append(answers, wire.MsgCloseComplete, 0, 0, 0, 4)
	}
	f.Conn.Stash(f.Conn.Stashed()[len(closes):])
	f.Conn.Write(answers)
}

// discardRefusedRequest discards the client's bytes up to the end of the refused request. Only a complete message ends the request, because
// a client that got ReadyForQuery in the middle of its own Query would be one answer ahead for ever.
func (f *Frontend) discardRefusedRequest(p []byte) {
	for len(p) > 0 && f.phase == phase.Skipping {
		fragment, n, e := client.ScanDiscardedMessage(&f.scanner, p)
		p = p[n:]
		switch {
		case e != nil:
			f.fail(e)
		case fragment.Type == wire.MsgTerminate:
			f.vanish(nil)
		case fragment.Last && f.skipping.isEndedBy(fragment.Type):
			f.finishSkippedRequest()
			f.Conn.Stash(p)
		}
	}
}

// isEndedBy records a complete message of the request, and reports whether it is the last one.
func (s *skippedRequest) isEndedBy(messageType byte) bool {
	switch messageType {
	case wire.MsgSync:
		return true
	case wire.MsgQuery, wire.MsgFunctionCall:
		return !s.isBatch // after an error in a batch, a server skips these messages too, until the Sync
	}
	s.isBatch = s.isBatch || request.Message{Type: messageType}.NeedsSync()
	return false
}

func (f *Frontend) finishSkippedRequest() {
	status := wire.TxIdle
	if f.failover.AwaitsRollback() {
		status = wire.TxFailed
		f.enter(phase.TransactionLost)
		f.requested = f.Now()
	} else {
		f.becomeIdle()
	}
	f.Conn.Write(wire.AppendReadyForQuery(nil, status))
}
