package backend

import (
	"bytes"
	"fmt"
	"time"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file reads the server's messages whose bodies say something about the connection itself.

// maxReadBody bounds the body of a message that is read. Longer ones are passed on unread.
const maxReadBody = 64 << 10

// partialMessage collects the body of a message that comes in pieces.
type partialMessage struct {
	body []byte
	fits bool // the message is no longer than maxReadBody
}

// add takes a piece. With the last one it returns the whole body, or nil if that is too long.
func (m *partialMessage) add(f *wire.Fragment) (body []byte, isLast bool) {
	if f.First {
		*m = partialMessage{fits: f.Len <= maxReadBody}
	}
	if m.fits {
		m.body = append(m.body, f.Body...)
	}
	if !f.Last {
		return nil, false
	}
	body = m.body
	*m = partialMessage{}
	return body, true
}

// readBody takes a piece of a message whose body matters, and reads the message once it is whole.
func (b *Backend) readBody(f *wire.Fragment, seen *Seen) error {
	body := f.Body
	if !f.First || !f.Last {
		var isLast bool
		body, isLast = b.partial.add(f)
		if !isLast {
			return nil
		}
	}
	switch f.Type {
	case wire.MsgReadyForQuery:
		return b.readyForQuery(body, seen)
	case wire.MsgParameterStatus:
		b.parameterStatus(body, seen)
	case wire.MsgErrorResponse:
		return b.errorResponse(body, seen)
	case wire.MsgNoticeResponse:
		return b.notice(body)
	case wire.MsgCommandComplete:
		tag := bytes.TrimSuffix(body, []byte{0})
		seen.noteTag(tag)
		if b.statements.Completed(tag) {
			seen.StatementsDropped = true
			b.DoubtPreparedReceipt()
		}
	case wire.MsgDataRow:
		b.fenceRow(body)
	}
	return nil
}

func (b *Backend) readyForQuery(body []byte, seen *Seen) error {
	if len(body) != 1 || b.phase == idle || !b.tracker.Ready(body[0]) {
		return fmt.Errorf("%w: unexpected ReadyForQuery", errDesync)
	}
	if b.phase == fencing && body[0] != wire.TxIdle {
		return fmt.Errorf("%w: a transaction that no client began", errDesync)
	}
	if b.tracker.AtRest() {
		b.statements.Rested()
		b.holding.wantsCancel = false
	}
	b.dropCheck()
	b.lastCode = "" // a server that ends is not ready for anything, so an earlier warning was a client's own RAISE
	seen.Ready++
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
	seen.ParamsChanged = seen.ParamsChanged || b.told.Params != before
}

func (b *Backend) errorResponse(body []byte, seen *Seen) error {
	seen.Failed = true
	e := wire.ParseError(body)
	seen.SyntaxError = seen.SyntaxError || e.Code == pgerr.SyntaxError
	isFatal := e.Severity == pgerr.SeverityFatal || e.Severity == "PANIC"
	if isFatal {
		b.lastCode = e.Code
		b.saidFatal = true
	}
	// The socket may stay open for a while after such an error, and the lane must stop granting the connection at once.
	if b.phase == idle || isFatal && b.phase != held {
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

func (b *Backend) inOwnTransaction() bool {
	if b.holding.lease == nil {
		return b.holding.ownTransactionIsOpen
	}
	return b.holding.lease.InOwnTransaction()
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
