package backend

import (
	"bytes"
	"fmt"
	"time"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file tracks the server's answers one by one. It parses the answers that say something about the connection itself, and decides for
// each answer what the holder gets.

var deallocateComplete = conversation.NewAnswer(wire.AppendCommandComplete(nil, "DEALLOCATE"))

// trackAnswer records the server's next answer in the conversation, and reports whether the holder gets it. It may replace *a with the
// answer that the client would have got on a direct connection.
func (b *Backend) trackAnswer(a *conversation.Answer, seen *AnswerSummary) (isForHolder bool, err error) {
	b.conversation.AdvanceStreamPast(a)
	if a.Type == wire.MsgReadyForQuery { // A ReadyForQuery is too short to come in pieces.
		return true, b.onReadyForQuery(a.Bytes[wire.HeaderSize:], seen)
	}
	next := b.conversation.OldestPending()
	switch {
	case wire.IsRow(a.Type):
		seen.HasRows = true
		if b.phase != held {
			err = b.trackRows(a)
		}
		return next.Owner != conversation.OwnerPrelude, err
	case a.IsContinuation:
		return true, nil
	case isErrorOrAsync[a.Type]:
		return b.trackErrorOrAsync(a, next.Owner, seen)
	case next.Owner != conversation.OwnerHolder:
		return !next.Owner.IsHiddenFromClient(), b.trackInternalSuccess(a, next, seen)
	case !b.conversation.MatchAnswerToPending(a.Type), b.phase == idle, b.phase == fencing && !answersFence(a.Type):
		return false, unexpectedAnswerError(a)
	case a.Type == wire.MsgCommandComplete:
		b.onCommandComplete(a.Body(), seen)
	}
	return true, nil
}

// isErrorOrAsync is true for the message types that do not simply report the success of the oldest pending message.
var isErrorOrAsync = [256]bool{
	wire.MsgParameterStatus: true, wire.MsgNoticeResponse: true, wire.MsgNotificationResponse: true, wire.MsgErrorResponse: true,
}

// trackErrorOrAsync tracks an error, a notice, a notification or a ParameterStatus. owner is the owner of the oldest pending message.
func (b *Backend) trackErrorOrAsync(a *conversation.Answer, owner conversation.AnswerOwner, seen *AnswerSummary) (isForHolder bool, err error) {
	if a.IsUnfinished && owner != conversation.OwnerHolder && owner != conversation.OwnerClientStatement {
		return false, fmt.Errorf("%w: a very long answer to a message of Fencepost's own", errDesync)
	}
	switch a.Type {
	case wire.MsgParameterStatus:
		b.onParameterStatus(a.Body(), seen)
		return !b.prelude.mutesParamStatus && !b.revealsStandby(a.Body()), nil
	case wire.MsgNoticeResponse:
		return owner != conversation.OwnerPrelude, b.onNotice(a.Body())
	case wire.MsgNotificationResponse:
		if b.isSeparateNotification(a) {
			seen.setListenEvent(GotNotification)
		}
		return true, nil
	case wire.MsgErrorResponse:
		return b.trackError(a, owner, seen)
	}
	return false, unexpectedAnswerError(a)
}

func unexpectedAnswerError(a *conversation.Answer) error {
	return fmt.Errorf("%w: unexpected %q", errDesync, a.Type)
}

// isSeparateNotification reports whether an answer is a notification that the holder gets in a ServerData call of its own. See
// serversession.State.NoteListening.
func (b *Backend) isSeparateNotification(a *conversation.Answer) bool {
	return a.Type == wire.MsgNotificationResponse && b.Session.MayBeListening() && b.phase == held
}

// trackRows handles rows or COPY data that arrive while the backend has no holder. Without a client's request, only a fence can have asked
// for a row.
func (b *Backend) trackRows(a *conversation.Answer) error {
	switch {
	case b.phase == fencing && a.StartsMessage(wire.MsgDataRow):
		b.fenceRows(a)
	case b.phase == fencing, b.phase == idle:
		return fmt.Errorf("%w: rows without a query", errDesync)
	}
	return nil
}

// trackInternalSuccess tracks the success of a message that Fencepost has added, or whose result the prepared statement cache needs.
func (b *Backend) trackInternalSuccess(a *conversation.Answer, next conversation.PendingMessage, seen *AnswerSummary) error {
	if next.Type == wire.MsgDescribe {
		b.statements.Described(a.Type, a.Body())
	}
	if a.IsUnfinished || !b.statements.Answered(a.Type) {
		return unexpectedAnswerError(a)
	}
	switch next.Owner {
	case conversation.OwnerPrelude:
		if !b.PreludeMayStillFail() {
			b.Session.NoteSettings(b.prelude.settings, b.prelude.removedLeftovers)
			seen.mustDeliverNow = true // The answers that follow are the client's, and must go through the gate first.
		}
	case conversation.OwnerSequenceDiscard:
		sequenceDiscard{&b.Session}.Answered(a)
	case conversation.OwnerInjectedStatement:
		seen.InternalDescribesDone = seen.InternalDescribesDone || next.Type == wire.MsgDescribe && !b.statements.Asked()
	case conversation.OwnerDeallocate:
		*a = deallocateComplete
	}
	return nil
}

func (b *Backend) onCommandComplete(body []byte, seen *AnswerSummary) {
	// The tag COMMIT matters only in a transaction with DDL.
	mayCommitDDL := string(body) == "COMMIT\x00" && b.mayHaveRunDDL(seen)
	if !mayCommitDDL && !mayBeSummarizedTag(body) {
		return
	}
	tag := bytes.TrimSuffix(body, []byte{0})
	seen.recordCommandTag(tag)
	if b.statements.Completed(tag) {
		seen.DeallocatedAll = true
		seen.DeallocatedAllOrLoaded = true
		seen.mustDeliverNow = true
		b.Receipts.InvalidatePrepared()
		b.Guard.InvalidatePrepared()
	}
}

func (b *Backend) mayHaveRunDDL(seen *AnswerSummary) bool {
	if seen.RanCreateAlterOrDo || seen.RanDropGrantOrRevoke {
		return true
	}
	return b.holding.client != nil && b.holding.client.MayChangeCatalog()
}

// ErrorOrigin describes this connection as the source of an error with the given SQLSTATE, which may be empty.
func (b *Backend) ErrorOrigin(code string) pgerr.OriginConnection {
	return pgerr.OriginConnection{Host: b.Host(), Application: b.deps.Names.Value(b.Session.TrackedParams(), "application_name"), ServerCode: code}
}

// trackError tracks an ErrorResponse. owner is the owner of the message that failed.
func (b *Backend) trackError(a *conversation.Answer, owner conversation.AnswerOwner, seen *AnswerSummary) (isForHolder bool, err error) {
	body, fields := a.Body(), a.ErrorFields()
	b.conversation.NoteErrorDuringCopy(fields)
	if e := pgerr.AsServerFault(fields.Code, fields.Message); e != nil && b.holding.client != nil {
		e.Origin = b.ErrorOrigin(e.Code)
		b.holding.client.NoteError(e)
	}
	switch {
	case string(fields.Severity) != pgerr.SeverityError:
	case owner == conversation.OwnerPrelude:
		b.preludeFailed(seen)
		return false, nil
	case owner == conversation.OwnerForcedError:
		// To reject a client's message at the right point in the stream, Fencepost sends the server a message that must fail. Fencepost's
		// own error replaces the server's error here.
		if e := b.statements.Refusal(string(fields.Code)); e != nil {
			*a = conversation.NewAnswer(wire.AppendError(nil, e))
			if b.holding.client != nil {
				b.holding.client.NoteError(e)
			}
		}
	case !a.IsUnfinished && b.statements.ErrorHasInternalName(body):
		*a = conversation.NewAnswer(b.statements.ErrorWithClientName(body))
	}
	return true, b.onErrorResponse(body, seen)
}

func (b *Backend) onReadyForQuery(body []byte, seen *AnswerSummary) error {
	if len(body) != 1 || b.phase == idle || !b.conversation.NoteReadyForQuery(body[0]) {
		return fmt.Errorf("%w: unexpected ReadyForQuery", errDesync)
	}
	if b.phase == fencing && body[0] != wire.TxIdle {
		return fmt.Errorf("%w: a transaction that no client began", errDesync)
	}
	if b.conversation.IsBetweenRequests() {
		b.statements.Rested()
		b.holding.clientRequestedCancel = false
	}
	b.Cancels.AbandonSafetyCheck()
	b.lastCode = "" // A server that is shutting down sends no ReadyForQuery, so an earlier warning came from the client's own RAISE.
	b.holding.wasAnswered = true
	seen.ReadyCount++
	// The holder may give an idle connection back. Later answers, such as the error of a server that shuts down, are then not for its
	// client.
	seen.mustDeliverNow = b.conversation.Idle() || b.prelude.mutesParamStatus || b.conversation.IsTrailerNext()
	return nil
}

func (b *Backend) onParameterStatus(body []byte, seen *AnswerSummary) {
	name, value, ok := wire.ParameterStatus(body)
	if !ok {
		return
	}
	// A change of either parameter voids the proof. PostgreSQL 14 and newer report both. A client's own SET is reported too, which costs
	// one needless fence.
	if string(name) == inHotStandbyParam || string(name) == serversession.ReadOnlyParam {
		b.proof = nil
	}
	if string(name) == inHotStandbyParam {
		b.promotion.outOfRecovery = string(value) == "off"
		if b.promotion.outOfRecovery {
			b.send(&Promoted{Backend: b, At: time.Now()})
		}
	}
	changed := b.Session.NoteParameterStatus(body)
	seen.ParamsChanged = seen.ParamsChanged || changed && !b.prelude.mutesParamStatus
}

func (b *Backend) onErrorResponse(body []byte, seen *AnswerSummary) error {
	seen.HasError = true
	e := wire.ParseError(body)
	seen.HasSyntaxError = seen.HasSyntaxError || e.Code == pgerr.SyntaxError
	if isFatal(e.Severity) {
		b.lastCode = e.Code
		b.saidFatal = true
	}
	// The socket may stay open for a while after a fatal error, and the lane must stop granting the connection at once.
	awaitsClose := b.phase == held || b.terminated
	if b.phase == idle || isFatal(e.Severity) && !awaitsClose {
		return fmt.Errorf("%w: %s", errGoodbye, e.Code)
	}
	if e.Code == pgerr.ReadOnlyTransaction && !b.inReadOnlyReplay() {
		b.requestRoleCheck(e.Code)
	}
	if b.servesRoutedRead() {
		b.holding.routedRead.lastError = StandbyError{Code: e.Code, MayRecur: classifyStandbyError(e.Code, body).MayRecur}
	}
	if b.phase == fencing {
		b.fence.fail(e)
	}
	if e.Code == pgerr.InvalidStatementName {
		b.Receipts.InvalidatePrepared()
	}
	b.writeReceiptMessages(b.Receipts.NoteError())
	b.statements.Answered(wire.MsgErrorResponse)
	return nil
}

func isFatal(severity string) bool { return severity == pgerr.SeverityFatal || severity == "PANIC" }

func (b *Backend) inReadOnlyReplay() bool {
	if b.holding.client == nil {
		return b.holding.inReadOnlyReplay
	}
	return b.holding.client.InReadOnlyReplay()
}

// onNotice checks whether a notice announces the server's shutdown. In an immediate shutdown or after a crash, the server sends a warning
// and then closes the connection.
func (b *Backend) onNotice(body []byte) error {
	fields, _ := wire.ErrorFields(body)
	if string(fields.Severity) != "WARNING" || !announcesShutdown(string(fields.Code)) {
		return nil
	}
	code := string(fields.Code)
	if b.lastCode == "" {
		b.lastCode = code
	}
	b.requestRoleCheck(code)
	if b.phase == idle {
		return fmt.Errorf("%w: %s", errGoodbye, code)
	}
	return nil
}

func announcesShutdown(code string) bool {
	return code == pgerr.AdminShutdown || code == pgerr.CrashShutdown
}

// requestRoleCheck makes the shard check the server's role after an error or warning with the given SQLSTATE. The error is only a hint,
// because a client may have caused it itself. requestRoleCheck sends Hinted to the lane, unless there was another hint recently.
func (b *Backend) requestRoleCheck(code string) {
	if b.target.Doubt == nil {
		return
	}
	if at := time.Now(); b.target.Doubt(at) {
		b.send(&Hinted{Backend: b, Code: code, At: at})
	}
}
