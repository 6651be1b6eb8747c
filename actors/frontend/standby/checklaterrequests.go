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

// A standby is chosen for one read, or for one READ ONLY transaction. This file enforces two rules that follow from that. No statement may
// run on the standby afterwards, because it might write or miss a commit. And no statement may tie the client to the standby's connection,
// as an advisory lock would.
//
// A request that breaks a rule moves the transaction to the primary if the client cannot notice the move, and is refused otherwise. A
// transaction in which keeptxnmovable.go checks every request can always move.

// transactionEnding tracks the progress of a COMMIT or ROLLBACK that is sent with the extended protocol. More messages may follow it in the
// same batch.
type transactionEnding uint8

const (
	notEnding transactionEnding = iota
	endIsBound
	endIsExecuted
)

// BlocksClientInput reports whether the client's next request must wait. A standby gets one request at a time, and none after the end of
// the transaction. The next request then begins another lease. It implements relay.Feature.
func (s *RoutedRead) BlocksClientInput(atBoundary bool) bool {
	isOver := s.BytesSent > 0 && s.Server.Idle()
	return atBoundary && (isOver || s.Server.OwesReadyForQuery() || s.awaitsBarrier || s.lockCheck.holdsReadyForQuery)
}

// whyMoveToPrimary returns why the primary should take the transaction over for the request at the start of p. It is for transactions in
// which checksEachRequest is false. It returns 0 if no move is needed, or if the client would notice the move.
func (s *RoutedRead) whyMoveToPrimary(p []byte) reads.ServedByPrimaryReason {
	if s.Session.UninspectedChanges != nil {
		return 0
	}
	r := s.AnalyseRequest(p)
	why := whyUnfitForStandby(s.Reader, r)
	if why == 0 && s.IsMovableToPrimary {
		planner := s.router()
		why = cmp.Or(planner.whyCodeNeedsPrimary(r), s.whyCustomDefaultsDiffer(), whyRowDescriptionMissing(s.Client, s.Session, p, r))
	}
	isOpen := s.Server.TxStatus() == wire.TxOpen
	if why == 0 || s.IsMovableToPrimary && isOpen {
		return why
	}
	// A request that ends the transaction first, such as "COMMIT; INSERT …", does not depend on what the transaction has read.
	first := r.Statements[0].Facts
	endsFirst := first.Has(sqltext.StartsByEndingTxn) && (isOpen || first.Kind == sqltext.KindRollback)
	sessionChanged := s.Journal.SessionChanged() || s.Journal.ParameterReported()
	if why == reads.PipelinedRequest && endsFirst && !sessionChanged {
		return why
	}
	return 0
}

// CheckMessage checks a client's message before it goes to the standby. It makes the message wait if BlocksClientInput says so, and refuses
// a statement that the standby must not run in the transaction. It implements relay.Feature.
func (s *RoutedRead) CheckMessage(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	server := s.Server
	if s.BlocksClientInput(true) {
		r.IsStopped = true
		return nil
	}
	if !s.IsTransaction || server.SkipsUntilSync() {
		return nil
	}
	if s.ending == endIsExecuted && server.IsBetweenRequests() { // The transaction is still open, so the server has skipped its end.
		s.ending = notEnding
	}
	if m.Type == wire.MsgExecute && s.ending == endIsBound {
		s.ending = endIsExecuted
	}
	runsStatement := m.Type == wire.MsgQuery || m.Type == wire.MsgBind || m.Type == wire.MsgFunctionCall
	awaitsMore, tooLong := client.NeedsMoreBytes(m)
	canBeRead := !awaitsMore && tooLong == nil // Otherwise the relay's own rules make the message wait, or end the session.
	if !runsStatement || !canBeRead {
		return nil
	}
	refusal := s.checkTransactionStatement(r, m)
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

// checkTransactionStatement notes a Query, Bind or FunctionCall inside the transaction. It returns an error if the standby must not run it.
func (s *RoutedRead) checkTransactionStatement(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	var text []byte
	var facts sqltext.Facts
	switch {
	case m.Type == wire.MsgQuery:
		text = m.Body
		facts = r.LastSQL.Facts
	case m.Type == wire.MsgBind && r.Session.PreparedNames != nil:
		bind, _ := m.AsBind()
		text = r.Reader.PreparedText(r.Session.PreparedNames, bind.Statement)
		facts = r.Session.PreparedNames.Facts(bind.Statement)
	}
	course := sqltext.AnalyzeReadOnlyTxn(text, facts)
	takesLock := course.TakesAdvisoryLock || s.notePossibleLocks(m, text, facts)

	s.hasRunStatement = s.hasRunStatement || s.BytesSent > 0
	s.HasSentSet = s.HasSentSet || facts.MayAffectSession(sqltext.ChangesSettings|sqltext.ResetsSettings|sqltext.ResetsAll)
	s.mayHaveSentShow = s.mayHaveSentShow || facts.Kind == sqltext.KindShow || facts.StatementCount != 1
	followsEnd := s.ending != notEnding && !course.EndsTxn
	switch {
	case course.ContinuesAfterTxn || followsEnd:
		return pgerr.StatementAfterStandbyTxn()
	case takesLock || course.SharesSnapshot || facts.MayAffectSession(relay.PinningEffects):
		return pgerr.UnsupportedOnStandby()
	case facts.Has(sqltext.NeedsPrimary), r.BindNeedsEvictedRowDescription(m):
		return pgerr.TooLateForPrimary()
	case course.EndsTxn && m.Type == wire.MsgBind:
		s.ending = endIsBound
	}
	return nil
}
