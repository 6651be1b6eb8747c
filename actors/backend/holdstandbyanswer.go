package backend

import (
	"bytes"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// A standby's answer may show a commit that is not yet visible on the primary. This file leaves such an answer unread until the holder has
// got a confirmation from the primary. No part of the answer is tracked meanwhile, so the holder can still send the request to another
// server.
//
// A statement has taken its snapshot by the time its first row arrives. One confirmation therefore covers the rest of the statement's
// result, however long the result is (docs/dev/decisions/0073-answers-wait-for-the-primary.md).

// answerConfirmation tracks, during one lease, which of a standby's answers must wait until the primary is known to show the same commits.
// Under synchronous replication a standby can show a commit first.
type answerConfirmation struct {
	isHeld bool
	// examinedUpTo is the offset in the server's byte stream up to which answers need no further confirmation.
	examinedUpTo uint64
	// inResult is set from a statement's first row to its end.
	inResult bool
	// hasHadRow says that a row has arrived, and hasHadSelect says that the command tag of a SELECT has arrived.
	hasHadRow, hasHadSelect bool
}

// HasTakenSnapshot reports whether the answers so far show that a statement has taken a snapshot. A row shows that unless mayHaveRunShow is
// set, because SHOW is the only statement that returns rows without a snapshot. Only the answers since NeedsPrimaryConfirmation was last
// false are considered.
func (b *Backend) HasTakenSnapshot(mayHaveRunShow bool) bool {
	answer := &b.holding.confirmation
	return answer.hasHadSelect || answer.hasHadRow && !mayHaveRunShow
}

// ReleaseHeldStandbyAnswer releases a standby's answer that was held back until the primary was known to show the same commits. The answer
// is delivered after the next call of SetHolderReady.
func (b *Backend) ReleaseHeldStandbyAnswer() { b.holding.confirmation.isHeld = false }

// passUntilUnconfirmed implements confirmationRule, and returns how many of a standby's answers may be delivered now. That is all of them,
// or none if one must wait until the primary is known to show the same commits. In that case it also stops reading from the standby.
func (b *Backend) passUntilUnconfirmed(answers conversation.Answers) int {
	answer, client := &b.holding.confirmation, b.holding.routedRead.client
	if !client.NeedsPrimaryConfirmation() {
		*answer = answerConfirmation{}
		return len(answers)
	}
	if !answer.anyNeedsConfirmation(answers, b.conversation.BytesConsumed()) {
		return len(answers)
	}
	answer.isHeld = true
	b.conn.Pause()
	client.OnAnswerHeld()
	return 0
}

// anyNeedsConfirmation examines the answers that it has not seen before, and reports whether any of them needs a confirmation. position is
// the offset of the first answer in the server's byte stream.
func (h *answerConfirmation) anyNeedsConfirmation(answers conversation.Answers, position uint64) (showsData bool) {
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

// needsConfirmation updates h with an answer, and reports whether the answer may show data from a new snapshot.
func (h *answerConfirmation) needsConfirmation(a *conversation.Answer) bool {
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
