package backend

import (
	"bytes"
	"fmt"
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file notes one answer after the other. It reads those that say something about the connection itself, and finds out what the
// holder gets for each.

var deallocated = conversation.Whole(wire.AppendCommandComplete(nil, "DEALLOCATE"))

// note takes the next answer, and may replace it by the one that a client would have got on a connection of its own.
func (b *Backend) note(a *conversation.Answer, seen *Seen) (isForHolder bool, err error) {
	b.conversation.Passed(a)
	if a.Type == wire.MsgReadyForQuery { // Such a message is too short to come in pieces.
		return true, b.readyForQuery(a.Bytes[wire.HeaderSize:], seen)
	}
	next := b.conversation.Next()
	switch {
	case wire.IsRow(a.Type):
		seen.Rows = true
		if b.phase != held {
			err = b.noteRows(a)
		}
		return next.Owner != conversation.Prelude, err
	case a.Continues:
		return true, nil
	case hasNews[a.Type]:
		return b.noteNews(a, next.Owner, seen)
	case next.Owner != conversation.Holder:
		return !next.Owner.IsHidden(), b.noteOwnSuccess(a, next, seen)
	case !b.conversation.Received(a.Type), b.phase == idle, b.phase == fencing && !answersFence(a.Type):
		return false, unexpected(a)
	case a.Type == wire.MsgCommandComplete:
		b.commandComplete(a.Body(), seen)
	}
	return true, nil
}

// hasNews is set for the types of answers that are not simply the success of the next message.
var hasNews = [256]bool{
	wire.MsgParameterStatus: true, wire.MsgNoticeResponse: true, wire.MsgNotificationResponse: true, wire.MsgErrorResponse: true,
}

// noteNews takes such an answer. owner is that of the next message.
func (b *Backend) noteNews(a *conversation.Answer, owner conversation.Owner, seen *Seen) (isForHolder bool, err error) {
	if a.IsUnfinished && owner != conversation.Holder && owner != conversation.Followed {
		return false, fmt.Errorf("%w: a very long answer to a message of Fencepost's own", errDesync)
	}
	switch a.Type {
	case wire.MsgParameterStatus:
		b.parameterStatus(a.Body(), seen)
		return !b.prelude.mutesReports && !b.revealsStandby(a.Body()), nil
	case wire.MsgNoticeResponse:
		return owner != conversation.Prelude, b.notice(a.Body())
	case wire.MsgNotificationResponse:
		if b.isOwnNotification(a) {
			seen.noteChannels(Notified)
		}
		return true, nil
	case wire.MsgErrorResponse:
		return b.noteError(a, owner, seen)
	}
	return false, unexpected(a)
}

func unexpected(a *conversation.Answer) error {
	return fmt.Errorf("%w: unexpected %q", errDesync, a.Type)
}

// isOwnNotification reports whether an answer is a notification that the holder gets in a call of its own. See NoteListening.
func (b *Backend) isOwnNotification(a *conversation.Answer) bool {
	return a.Type == wire.MsgNotificationResponse && b.listens && b.phase == held
}

// noteRows takes rows or COPY data. Without a client's request, only a fence can have asked for a row.
func (b *Backend) noteRows(a *conversation.Answer) error {
	switch {
	case b.phase == fencing && a.Is(wire.MsgDataRow):
		b.fenceRows(a)
	case b.phase == fencing, b.phase == idle:
		return fmt.Errorf("%w: rows without a query", errDesync)
	}
	return nil
}

// noteOwnSuccess takes the success of a message that Fencepost has added, or that its cache of statements follows.
func (b *Backend) noteOwnSuccess(a *conversation.Answer, next conversation.Message, seen *Seen) error {
	if next.Type == wire.MsgDescribe {
		b.statements.Described(a.Type, a.Body())
	}
	if a.IsUnfinished || !b.statements.Answered(a.Type) {
		return unexpected(a)
	}
	switch next.Owner {
	case conversation.Prelude:
		if !b.InPrelude() {
			b.NoteSettings(b.prelude.settings, b.prelude.removes)
			seen.endsPart = true // The gate has yet to see the client's own answers.
		}
	case conversation.Statements:
		seen.Described = seen.Described || next.Type == wire.MsgDescribe && !b.statements.Asked()
	case conversation.Deallocation:
		*a = deallocated
	}
	return nil
}

func (b *Backend) commandComplete(body []byte, seen *Seen) {
	// The tag COMMIT matters only in a transaction with DDL.
	mayCommitDDL := string(body) == "COMMIT\x00" && b.mayHaveRunDDL(seen)
	if !mayCommitDDL && !mayBeNotableTag(body) {
		return
	}
	tag := bytes.TrimSuffix(body, []byte{0})
	seen.noteTag(tag)
	if b.statements.Completed(tag) {
		seen.StatementsDropped = true
		seen.DroppedOrLoaded = true
		seen.endsPart = true
		b.DoubtPreparedReceipt()
	}
}

func (b *Backend) mayHaveRunDDL(seen *Seen) bool {
	if seen.Defined || seen.Dropped {
		return true
	}
	return b.holding.client != nil && b.holding.client.MayChangeCatalog()
}

// Origin describes this connection as the source of an error with the given SQLSTATE, which may be empty.
func (b *Backend) Origin(code string) pgerr.Origin {
	return pgerr.Origin{Host: b.Host(), Application: b.deps.Names.Value(b.told.Params, "application_name"), ServerCode: code}
}

// noteError takes an error that answers a message of this owner.
func (b *Backend) noteError(a *conversation.Answer, owner conversation.Owner, seen *Seen) (isForHolder bool, err error) {
	body, fields := a.Body(), a.ErrorFields()
	b.conversation.PreviewError(fields)
	if e := pgerr.Ailment(fields.Code, fields.Message); e != nil && b.holding.client != nil {
		e.Origin = b.Origin(e.Code)
		b.holding.client.NoteError(e)
	}
	switch {
	case string(fields.Severity) != pgerr.SeverityError:
	case owner == conversation.Prelude:
		b.preludeFailed(seen)
		return false, nil
	case owner == conversation.Refusal:
		// To refuse a message in its proper turn, Fencepost sends the server one that must fail. Its own error replaces the server's here.
		if e := b.statements.Refusal(string(fields.Code)); e != nil {
			*a = conversation.Whole(wire.AppendError(nil, e))
			if b.holding.client != nil {
				b.holding.client.NoteError(e)
			}
		}
	case !a.IsUnfinished && b.statements.Misnames(body):
		*a = conversation.Whole(b.statements.Renamed(body))
	}
	return true, b.errorResponse(body, seen)
}

func (b *Backend) readyForQuery(body []byte, seen *Seen) error {
	if len(body) != 1 || b.phase == idle || !b.conversation.Ready(body[0]) {
		return fmt.Errorf("%w: unexpected ReadyForQuery", errDesync)
	}
	if b.phase == fencing && body[0] != wire.TxIdle {
		return fmt.Errorf("%w: a transaction that no client began", errDesync)
	}
	if b.conversation.AtRest() {
		b.statements.Rested()
		b.holding.wantsCancel = false
	}
	b.dropCheck()
	b.lastCode = "" // a server that ends is not ready for anything, so an earlier warning was a client's own RAISE
	b.holding.wasAnswered = true
	seen.Ready++
	// The holder may give an idle connection back. What follows, such as the error of a server that shuts down, is then not for its client.
	seen.endsPart = b.conversation.Idle() || b.prelude.mutesReports
	return nil
}

func (b *Backend) parameterStatus(body []byte, seen *Seen) {
	name, value, ok := wire.ParameterStatus(body)
	if !ok {
		return
	}
	// PostgreSQL 14 and newer report these two. A client's own SET is reported too, which costs one needless fence.
	if string(name) == hotStandby || string(name) == reportNames[ReadOnly] {
		b.proof = nil
	}
	if string(name) == hotStandby {
		b.promotion.outOfRecovery = string(value) == "off"
		if b.promotion.outOfRecovery {
			b.send(&Promoted{Backend: b, At: time.Now()})
		}
	}
	before := b.told.Params
	b.told = b.reported.after(b.deps.Names, b.told, body)
	seen.ParamsChanged = seen.ParamsChanged || b.told.Params != before && !b.prelude.mutesReports
}

func (b *Backend) errorResponse(body []byte, seen *Seen) error {
	seen.Failed = true
	e := wire.ParseError(body)
	seen.SyntaxError = seen.SyntaxError || e.Code == pgerr.SyntaxError
	if isFatal(e.Severity) {
		b.lastCode = e.Code
		b.saidFatal = true
	}
	// The socket may stay open for a while after such an error, and the lane must stop granting the connection at once.
	awaitsClose := b.phase == held || b.terminated
	if b.phase == idle || isFatal(e.Severity) && !awaitsClose {
		return fmt.Errorf("%w: %s", errGoodbye, e.Code)
	}
	if e.Code == pgerr.ReadOnlyTransaction && !b.inOwnTransaction() {
		b.hint(e.Code)
	}
	if b.standsIn() {
		b.holding.standIn.refusal = Refusal{Code: e.Code, Repeats: refusalOf(e.Code, body).Repeats}
	}
	if b.phase == fencing {
		b.fence.fail(e)
	}
	if e.Code == pgerr.InvalidStatementName {
		b.DoubtPreparedReceipt()
	}
	b.skipExchange()
	b.statements.Answered(wire.MsgErrorResponse)
	return nil
}

func isFatal(severity string) bool { return severity == pgerr.SeverityFatal || severity == "PANIC" }

func (b *Backend) inOwnTransaction() bool {
	if b.holding.client == nil {
		return b.holding.ownTransactionIsOpen
	}
	return b.holding.client.InOwnTransaction()
}

// notice looks for a server that announces its end. An immediate shutdown and a crash send a warning, and then close the connection.
func (b *Backend) notice(body []byte) error {
	fields, _ := wire.ErrorFields(body)
	if string(fields.Severity) != "WARNING" || !announcesShutdown(string(fields.Code)) {
		return nil
	}
	code := string(fields.Code)
	if b.lastCode == "" {
		b.lastCode = code
	}
	b.hint(code)
	if b.phase == idle {
		return fmt.Errorf("%w: %s", errGoodbye, code)
	}
	return nil
}

func announcesShutdown(code string) bool {
	return code == pgerr.AdminShutdown || code == pgerr.CrashShutdown
}

// hint makes the shard check the server's role, because of an error that a client may also have brought about itself. It tells the
// lane unless there was such a hint lately.
func (b *Backend) hint(code string) {
	if b.target.Doubt == nil {
		return
	}
	if at := time.Now(); b.target.Doubt(at) {
		b.send(&Hinted{Backend: b, Code: code, At: at})
	}
}
