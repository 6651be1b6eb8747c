package backend

import (
	"bytes"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A standby's answer may show a commit that the primary still hides. This file leaves such an answer unread until the holder has
// had it confirmed. Nothing of it is noted meanwhile, so the holder can still send the request to another server.
//
// A statement has taken its snapshot when its first row arrives. So one confirmation covers the rest of its result, however long that
// is (docs/dev/decisions/0073-answers-wait-for-the-primary.md).

// Confirmer is a Holder that may want to hold the answers of a standby that stands in for the primary.
type Confirmer interface {
	// ConfirmsAnswers reports whether it wants that for the bytes that have just arrived.
	ConfirmsAnswers() bool
	// AnswerHeld says that the server is not read any more until PassAnswer or Release is called.
	AnswerHeld()
}

// heldAnswer is the state of that in one holding.
type heldAnswer struct {
	isHeld bool
	// examined is the number of stashed bytes that have been examined. The next chunk begins with them.
	examined int
	// inResult is set from a statement's first row to its end.
	inResult bool
	// hasHadRow and hasHadSelect say that a row, and the tag of a SELECT, have arrived.
	hasHadRow, hasHadSelect bool
}

// HasTakenSnapshot reports whether the answers so far show that a statement has taken a snapshot. Only SHOW returns rows without one.
func (b *Backend) HasTakenSnapshot(mayHaveRunShow bool) bool {
	answer := &b.holding.answer
	return answer.hasHadSelect || answer.hasHadRow && !mayHaveRunShow
}

// PassAnswer ends the hold. The answer is delivered after the next ControlFlow.
func (b *Backend) PassAnswer() { b.holding.answer.isHeld = false }

// receiveOrHold takes a chunk from a standby that stands in for the primary.
func (b *Backend) receiveOrHold(p []byte) {
	answer := &b.holding.answer
	confirmer, canConfirm := b.holding.holder.(Confirmer)
	if !canConfirm || !confirmer.ConfirmsAnswers() {
		*answer = heldAnswer{}
		b.receiveUnheld(p)
		return
	}
	firstNew, showsData := answer.examine(b.scanner, p, b.prelude.answersOwed)
	if !showsData {
		b.receiveUnheld(p)
		answer.examined = len(b.conn.Stashed())
		return
	}
	if firstNew > 0 && !b.scanner.AtBoundary() { // the client could not read an error in the middle of a message
		b.deliver(p[:firstNew])
		p = p[firstNew:]
	}
	if b.phase != held {
		b.deliver(p)
		return
	}
	answer.isHeld = true
	answer.examined = len(p)
	b.conn.Stash(p)
	b.conn.Pause()
	confirmer.AnswerHeld()
}

// examine reads a chunk with a copy of the connection's scanner. firstNew is where the first message begins that was not examined before.
// preludeAnswers is the number of answers that are not for the client.
func (a *heldAnswer) examine(scanner wire.Scanner, p []byte, preludeAnswers int) (firstNew int, showsData bool) {
	for at := 0; at < len(p); {
		begins := scanner.AtBoundary()
		m, n, err := scanner.Next(p[at:])
		if err != nil {
			break // the real scanner finds the same error
		}
		if !begins || at < a.examined {
			firstNew = at + n
		} else if preludeAnswers == 0 && a.needsConfirmation(p[at], &m) {
			showsData = true
		}
		if preludeAnswers > 0 && (m.Type == wire.MsgCommandComplete || m.Type == wire.MsgCloseComplete) {
			preludeAnswers--
		}
		at += n
	}
	return firstNew, showsData
}

// needsConfirmation notes the beginning of a message, and reports whether it may show data from a new snapshot.
func (a *heldAnswer) needsConfirmation(messageType byte, m *wire.Fragment) bool {
	isCovered := a.inResult
	switch messageType {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgNoData, wire.MsgEmptyQueryResponse,
		wire.MsgParameterStatus, wire.MsgReadyForQuery:
		return false
	case wire.MsgDataRow, wire.MsgCopyData:
		a.inResult = true
		a.hasHadRow = true
	case wire.MsgPortalSuspended:
		a.inResult = false
	case wire.MsgCommandComplete:
		a.inResult = false
		a.hasHadSelect = a.hasHadSelect || m.Last && bytes.HasPrefix(m.Body, []byte("SELECT "))
		isCovered = isCovered || m.Last && tagShowsNoData(m.Body)
	case wire.MsgErrorResponse:
		a.inResult = false
		isCovered = isCovered || m.Last && errorShowsNoData(m.Body)
	}
	return !isCovered
}

func tagShowsNoData(body []byte) bool {
	switch string(body) {
	case "BEGIN\x00", "START TRANSACTION\x00", "COMMIT\x00", "ROLLBACK\x00", "SAVEPOINT\x00", "RELEASE\x00", "SET\x00", "RESET\x00", "CLOSE CURSOR\x00":
		return true
	}
	return false
}

func errorShowsNoData(body []byte) bool {
	fields, _ := wire.ErrorFields(body)
	switch string(fields.Code) {
	case pgerr.QueryCanceled, pgerr.SerializationFailure:
		return true
	}
	return string(fields.Severity) == pgerr.SeverityFatal
}
