package frontend

import (
	"bytes"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// This file answers a request that no server gets, for example because it has waited too long. The client sees what it would see if a
// server had failed the request: an error at once, and ReadyForQuery when the request's last message has arrived. The session goes on.

// skippedRequest is what is known of the refused request while its messages are dropped.
type skippedRequest struct {
	// isBatch is set once it has had a message of the extended protocol. Only a Sync ends it then.
	isBatch bool
	// outcomeUnknown is set if its error was 08007.
	outcomeUnknown bool
}

// refused takes the lane's refusal of a checkout.
func (f *Frontend) refused(m *lane.Refused) {
	if f.phase != phase.Waiting || m.Req != f.req {
		return
	}
	e := m.Err
	f.TraceWait(f.requested, nil, e)
	if f.loss.mayYetCheckNames() {
		f.checkNamesWithoutPrimary()
		return
	}
	if f.Deps.Settings.Load().LikePgBouncer && pgerr.LoginDenied(e.Code) {
		e = e.Fatal()
	}
	f.refuse(e)
}

// takeBack ends the wait for a server connection with an error. A grant that crosses it is given back.
func (f *Frontend) takeBack(e *pgerr.Error) {
	f.lane.Send(f.Root, &lane.Abandon{Checkout: &f.attempt.Checkout})
	f.attempt = nil
	f.req++
	f.refuse(e)
}

// refuse answers the request that the stash begins with.
func (f *Frontend) refuse(e *pgerr.Error) {
	f.failures++
	if f.loss.is(recovering) {
		f.giveUpRefusedReplay(e)
		return
	}
	if f.phase == phase.Waiting && f.startup == nil {
		f.Counts.CountRefused(&f.Client, &f.session, f.requested)
	}
	if f.Deps.Settings.Load().LikePgBouncer {
		e = e.LikePgBouncer()
	}
	if f.opening == nil && f.isAtOrdinaryWork() && bytes.HasPrefix(f.Conn.Stashed(), loneSync) {
		e = e.ForLoneSync()
	}
	endsSession := e.Disposition() == pgerr.End || f.startup != nil
	switch {
	case endsSession:
		f.fail(e)
	case f.opening != nil:
		f.failDeferredTransaction(e)
	case !f.loss.is(aborted) && f.replayClient().OpensPipeline(f.Conn.Stashed(), f.Conn.Quiet):
		f.fail(e)
	default:
		f.beginSkipping(e)
	}
}

// waitsWithLoneSync reports whether the client waits for a server with nothing but a Sync, which a cancel does not affect.
func (f *Frontend) waitsWithLoneSync() bool {
	waits := f.phase == phase.Waiting || f.ownQuery.isFor(relay.BeforeRequest)
	return waits && bytes.Equal(f.Conn.Stashed(), loneSync)
}

func (f *Frontend) beginSkipping(e *pgerr.Error) {
	f.answerClosesBeforeQuery()
	// A server drops the unnamed statement even if these fail. Otherwise the next Bind would run the previous unnamed statement.
	if m, _ := request.First(f.Conn.Stashed()); m.Type == wire.MsgQuery || m.IsUnnamedParse() {
		f.session.DropUnnamed()
	}
	f.LogError(e)
	f.NoteError(e)
	f.Conn.Write(wire.AppendError(nil, e))
	f.scanner.Reset()
	f.enter(phase.Skipping)
	f.skipping = skippedRequest{outcomeUnknown: e.Code == pgerr.TransactionOutcomeUnknown}
}

// answerClosesBeforeQuery carries out the Close messages in front of a refused Query. If the error were theirs, the request would end
// only with a Sync, which the client does not send.
func (f *Frontend) answerClosesBeforeQuery() {
	closes := request.ClosesBeforeQuery(f.Conn.Stashed())
	if len(closes) == 0 {
		return
	}
	var answers []byte
	for whole := range wire.Messages(closes) {
		m, _ := request.First(whole.Whole)
		if object, _ := m.Object(); object.IsStatement() {
			f.offlineStatements().Forget(object.Name)
		}
		answers = append(answers, wire.MsgCloseComplete, 0, 0, 0, 4)
	}
	f.Conn.Stash(f.Conn.Stashed()[len(closes):])
	f.Conn.Write(answers)
}

// skip drops what a refused client sends, up to the end of its request. Only a complete message ends the request, because a client that
// got ReadyForQuery in the middle of its own Query would be one answer ahead for ever.
func (f *Frontend) skip(p []byte) {
	for len(p) > 0 && f.phase == phase.Skipping {
		fragment, n, e := client.ScanDropped(&f.scanner, p)
		p = p[n:]
		switch {
		case e != nil:
			f.fail(e)
		case fragment.Type == wire.MsgTerminate:
			f.vanish(nil)
		case fragment.Last && f.skipping.endsWith(fragment.Type):
			f.endSkipping()
			f.Conn.Stash(p)
		}
	}
}

// endsWith notes a whole message, and reports whether it is the request's last.
func (s *skippedRequest) endsWith(messageType byte) bool {
	switch messageType {
	case wire.MsgSync:
		return true
	case wire.MsgQuery, wire.MsgFunctionCall:
		return !s.isBatch // a server that skips to the Sync skips these on the way
	}
	s.isBatch = s.isBatch || request.Message{Type: messageType}.NeedsSync()
	return false
}

func (f *Frontend) endSkipping() {
	status := wire.TxIdle
	if f.loss.is(aborted) && !f.loss.transaction.Over {
		status = wire.TxFailed
		f.enter(phase.Doomed)
		f.requested = f.Now()
	} else {
		f.becomeIdle()
	}
	f.Conn.Write(wire.AppendReadyForQuery(nil, status))
}
