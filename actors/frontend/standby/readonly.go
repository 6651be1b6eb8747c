package standby

import (
	"cmp"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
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

// BlocksClient implements Feature. A standby gets one request at a time, and none after the end of the transaction. The next request then
// begins another lease.
func (s *Read) BlocksClient(atBoundary bool) bool {
	isOver := s.BytesSent > 0 && s.Server.Idle()
	return atBoundary && (isOver || s.Server.OwesReady() || s.AwaitsBarrier || s.lockCheck.holdsReady)
}

// whyLeaveStandby is for a transaction that is not judged. It says why the primary should take the transaction over for the request
// that p begins with. It returns 0 if there is no need, or if that cannot be done unnoticed.
func (s *Read) whyLeaveStandby(p []byte) reads.Reason {
	if s.Session.Changes != nil {
		return 0
	}
	r := s.ReadRequest(p)
	why := unfitForStandby(s.Reader, r)
	if why == 0 && s.CanMove {
		planner := s.planner()
		why = cmp.Or(planner.whyCodeNeedsPrimary(r), s.WhyCustomDefaultsDiffer(), whyUndescribed(s.Client, s.Session, p, r))
	}
	isOpen := s.Server.Status() == wire.TxOpen
	if why == 0 || s.CanMove && isOpen {
		return why
	}
	// A request that ends the transaction first, such as "COMMIT; INSERT …", does not depend on what the transaction has read.
	first := r.Statements[0].Facts
	endsFirst := first.Is(sqltext.EndsFirst) && (isOpen || first.Kind == sqltext.Rollback)
	sessionChanged := s.Journal.SessionChanged() || s.Journal.ParameterReported()
	if why == reads.Pipeline && endsFirst && !sessionChanged {
		return why
	}
	return 0
}

// Check implements Feature.
func (s *Read) Check(r *relay.Pass, m request.Message) *pgerr.Error {
	server := s.Server
	if s.BlocksClient(true) {
		r.Waits = true
		return nil
	}
	if !s.IsTransaction || server.Skipping() {
		return nil
	}
	if s.ending == endIsExecuted && server.AtRest() { // the transaction is still there, so the server has skipped its end
		s.ending = notEnding
	}
	if m.Type == wire.MsgExecute && s.ending == endIsBound {
		s.ending = endIsExecuted
	}
	runsStatement := m.Type == wire.MsgQuery || m.Type == wire.MsgBind || m.Type == wire.MsgFunctionCall
	awaitsMore, tooLong := client.AwaitsMoreBytes(m)
	canBeRead := !awaitsMore && tooLong == nil // otherwise the other rules make it wait, or end the session
	if !runsStatement || !canBeRead {
		return nil
	}
	refusal := s.noteStatementOf(r, m)
	switch {
	case refusal == nil:
		return nil
	case m.Type == wire.MsgBind:
		return r.RefuseBind(m, refusal)
	case m.Type == wire.MsgQuery && r.RefuseQuery(m, refusal):
		return nil
	}
	return refusal
}

// noteStatementOf notes a Query, Bind or FunctionCall inside the transaction. It returns an error if the standby must not run it.
func (s *Read) noteStatementOf(r *relay.Pass, m request.Message) *pgerr.Error {
	var text []byte
	var facts sqltext.Facts
	switch {
	case m.Type == wire.MsgQuery:
		text = m.Body
		facts = r.Text.Facts
	case m.Type == wire.MsgBind && r.Session.Names != nil:
		bind, _ := m.Bind()
		text = r.Reader.PreparedText(r.Session.Names, bind.Statement)
		facts = r.Session.Names.Facts(bind.Statement)
	}
	course := sqltext.ReadCourse(text, facts)
	takesLock := course.Locks || s.noteLocksOf(m, text, facts)

	s.hasRunStatement = s.hasRunStatement || s.BytesSent > 0
	s.HasSentSet = s.HasSentSet || facts.May(sqltext.Sets|sqltext.Resets|sqltext.ResetsAll)
	s.mayHaveSentShow = s.mayHaveSentShow || facts.Kind == sqltext.Show || facts.Statements != 1
	followsEnd := s.ending != notEnding && !course.Ends
	switch {
	case course.Outlives || followsEnd:
		return pgerr.BehindReadOnlyBlock()
	case takesLock || course.Shares || facts.May(relay.Pinning):
		return pgerr.NotOnStandby()
	case facts.Is(sqltext.NeedsPrimary), r.LacksDescription(m):
		return pgerr.TooLateForPrimary()
	case course.Ends && m.Type == wire.MsgBind:
		s.ending = endIsBound
	}
	return nil
}
