package backend

import (
	"bytes"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A standby's answer may show a commit that the primary still hides. This file leaves such an answer unread until the holder has
// had it confirmed. Nothing of it is noted meanwhile, so the holder can still send the request to another server.
//
// A statement has taken its snapshot when its first row arrives. So one confirmation covers the rest of its result, however long that
// is (docs/dev/decisions/0073-answers-wait-for-the-primary.md).

// heldAnswer is the state of that in one holding.
type heldAnswer struct {
	isHeld bool
	// examinedUpTo is the position in the server's bytes up to which answers need no further confirmation.
	examinedUpTo uint64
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

// passUntilUnconfirmed is the confirmationRule.
func (b *Backend) passUntilUnconfirmed(answers conversation.Answers) int {
	answer, client := &b.holding.answer, b.holding.standIn.client
	if !client.ConfirmsAnswers() {
		*answer = heldAnswer{}
		return len(answers)
	}
	if !answer.examine(answers, b.conversation.BytesPassed()) {
		return len(answers)
	}
	answer.isHeld = true
	b.conn.Pause()
	client.AnswerHeld()
	return 0
}

// examine reports whether any new one of the answers, which begin at this position, needs a confirmation.
func (h *heldAnswer) examine(answers conversation.Answers, position uint64) (showsData bool) {
	for i := range answers {
		isNew := position >= h.examinedUpTo
		if isNew && h.needsConfirmation(&answers[i]) {
			showsData = true
		}
		position += uint64(len(answers[i].Bytes))
	}
	h.examinedUpTo = position
	return showsData
}

// needsConfirmation notes an answer, and reports whether it may show data from a new snapshot.
func (h *heldAnswer) needsConfirmation(a *conversation.Answer) bool {
	isCovered := h.inResult
	switch a.Type {
	case wire.MsgParseComplete, wire.MsgBindComplete, wire.MsgCloseComplete, wire.MsgNoData, wire.MsgEmptyQueryResponse,
		wire.MsgParameterStatus, wire.MsgReadyForQuery:
		return false
	case wire.MsgDataRow, wire.MsgCopyData:
		h.inResult = true
		h.hasHadRow = true
	case wire.MsgPortalSuspended:
		h.inResult = false
	case wire.MsgCommandComplete:
		h.inResult = false
		h.hasHadSelect = h.hasHadSelect || bytes.HasPrefix(a.Body(), []byte("SELECT "))
		isCovered = isCovered || tagShowsNoData(a.Body())
	case wire.MsgErrorResponse:
		h.inResult = false
		isCovered = isCovered || errorShowsNoData(a.Body())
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
