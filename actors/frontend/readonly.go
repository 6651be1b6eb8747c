package frontend

import (
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A standby was chosen for one read, or for one READ ONLY transaction. So nothing may run there after that, because it might write or
// miss a commit. And nothing may tie the client to that connection, as an advisory lock would. This file sees to both. A request that
// breaks the rule moves the transaction to the primary if the client cannot tell, and is refused otherwise. A transaction that
// judge.go follows can always move.

// transactionEnding follows a COMMIT or ROLLBACK that is sent by the extended protocol. More messages may follow it in the same batch.
type transactionEnding uint8

const (
	notEnding transactionEnding = iota
	endIsBound
	endIsExecuted
)

// standbyIsBusy reports whether the client's next message must wait. A standby gets one request at a time, and none after the end of
// the transaction. The next request then begins another lease.
func (l *lease) standbyIsBusy() bool {
	if !l.standby.isActive {
		return l.standby.precedesRead && l.backend.Conversation().OwesReady()
	}
	tracker := l.backend.Conversation()
	isOver := l.standby.progress != nothingSent && tracker.Idle()
	return isOver || tracker.OwesReady() || l.standby.awaitsBarrier
}

// whyLeaveStandby is for a transaction that is not judged. It says why the primary should take the transaction over for the request
// that p begins with. It returns 0 if there is no need, or if that cannot be done unnoticed.
func (l *lease) whyLeaveStandby(p []byte) reads.Reason {
	if l.session.changes != nil {
		return 0
	}
	r := l.readRequest(p)
	why := unfitForStandby(l.sessions.reader, r)
	isOpen := l.backend.Conversation().Status() == wire.TxOpen
	if why == 0 || l.standby.canMove && isOpen {
		return why
	}
	// A request that ends the transaction first, such as "COMMIT; INSERT …", does not depend on what the transaction has read.
	first := r.Statements[0].Facts
	endsFirst := first.Is(sqltext.EndsFirst) && (isOpen || first.Kind == sqltext.Rollback)
	sessionChanged := l.journal.SessionChanged() || l.journal.ParameterReported()
	if why == reads.Pipeline && endsFirst && !sessionChanged {
		return why
	}
	return 0
}

// guardStandby checks a message on its way to a standby. It reports whether it has dealt with the message, which then waits or is
// refused. An error ends the session.
func (r *relayPass) guardStandby(m request.Message) (isDealtWith bool, e *pgerr.Error) {
	standby, tracker := &r.standby, r.backend.Conversation()
	if r.standbyIsBusy() {
		r.waits = true
		return true, nil
	}
	if !standby.isTransaction || tracker.Skipping() {
		return false, nil
	}
	if standby.ending == endIsExecuted && tracker.AtRest() { // the transaction is still there, so the server has skipped its end
		standby.ending = notEnding
	}
	if m.Type == wire.MsgExecute && standby.ending == endIsBound {
		standby.ending = endIsExecuted
	}
	runsStatement := m.Type == wire.MsgQuery || m.Type == wire.MsgBind || m.Type == wire.MsgFunctionCall
	awaitsMore, tooLong := awaitsMoreBytes(m)
	canBeRead := !awaitsMore && tooLong == nil // otherwise the other rules make it wait, or end the session
	if !runsStatement || !canBeRead {
		return false, nil
	}
	refusal := r.noteStandbyStatement(m)
	switch {
	case refusal == nil:
		return false, nil
	case m.Type == wire.MsgBind:
		return true, r.refuseBind(m, refusal)
	case m.Type == wire.MsgQuery && r.refuseQuery(m, refusal):
		return true, nil
	}
	return true, refusal
}

// noteStandbyStatement notes a Query, Bind or FunctionCall inside the transaction. It returns an error if the standby must not run it.
func (r *relayPass) noteStandbyStatement(m request.Message) *pgerr.Error {
	var text []byte
	var facts sqltext.Facts
	switch {
	case m.Type == wire.MsgQuery:
		text = m.Body
		facts = r.text.Facts
	case m.Type == wire.MsgBind && r.session.names != nil:
		bind, _ := m.Bind()
		text = r.sessions.reader.PreparedText(r.session.names, bind.Statement)
		facts = r.session.names.Facts(bind.Statement)
	}
	course := sqltext.ReadCourse(text, facts)

	standby := &r.standby
	standby.hasRunStatement = standby.hasRunStatement || standby.progress != nothingSent
	standby.hasSentSet = standby.hasSentSet || facts.May(sqltext.Sets|sqltext.Resets|sqltext.ResetsAll)
	standby.mayHaveSentShow = standby.mayHaveSentShow || facts.Kind == sqltext.Show || facts.Statements != 1
	followsEnd := standby.ending != notEnding && !course.Ends
	switch {
	case course.Outlives || followsEnd:
		return pgerr.BehindReadOnlyBlock()
	case course.Locks || course.Shares || facts.May(pinning):
		return pgerr.NotOnStandby()
	case facts.Is(sqltext.NeedsPrimary):
		return pgerr.TooLateForPrimary()
	case course.Ends && m.Type == wire.MsgBind:
		standby.ending = endIsBound
	}
	return nil
}
