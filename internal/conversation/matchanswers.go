package conversation

import (
	"bytes"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file matches the server's answers with the pending messages, and removes the answered messages from the queue.

// messageCompletedBy maps each answer type that can complete a message of the extended protocol to the type of that message.
var messageCompletedBy = [256]byte{
	wire.MsgParseComplete:      wire.MsgParse,
	wire.MsgBindComplete:       wire.MsgBind,
	wire.MsgCloseComplete:      wire.MsgClose,
	wire.MsgRowDescription:     wire.MsgDescribe,
	wire.MsgNoData:             wire.MsgDescribe,
	wire.MsgCommandComplete:    wire.MsgExecute,
	wire.MsgEmptyQueryResponse: wire.MsgExecute,
	wire.MsgPortalSuspended:    wire.MsgExecute,
}

// MatchAnswerToPending records a message from the server other than ReadyForQuery. It returns false if the answer does not match the oldest
// message that the server has yet to answer.
func (c *Conversation) MatchAnswerToPending(answerType byte) bool {
	next := c.OldestPending()
	if next.Type == 0 || messageCompletedBy[answerType] != next.Type || next.Owner == OwnerForcedError {
		return c.receivedOther(answerType, next)
	}
	c.endCopy()
	c.pop(next)
	return true
}

// endCopy clears the COPY state. It is called for an answer which shows that the server has finished any earlier COPY.
func (c *Conversation) endCopy() {
	c.copying = noCopy
	c.syncsInCopy = 0
	c.syncsBeforeInput = 0
	c.possibleExtraReadies = 0
}

// NoteErrorDuringCopy must be called for an ErrorResponse, before MatchAnswerToPending. An error about the input of a COPY shows that the server
// has read and ignored the Syncs that were sent before that input. Those Syncs cannot cause an extra ReadyForQuery.
func (c *Conversation) NoteErrorDuringCopy(e wire.Fields) {
	if c.syncsBeforeInput > 0 && isAboutCopyInput(e) {
		c.syncsInCopy -= c.syncsBeforeInput
		c.syncsBeforeInput = 0
	}
}

// isAboutCopyInput reports whether a COPY FROM STDIN raised the error after it had read some of its input. It may miss such an error, for
// example if the server translates its messages. See CopyFrom in PostgreSQL's copyfrom.c.
func isAboutCopyInput(e wire.Fields) bool {
	const integrityViolation = "23" // a class of SQLSTATEs
	outermostContext := e.Where[bytes.LastIndexByte(e.Where, '\n')+1:]
	switch {
	case string(e.Code) == pgerr.QueryCanceled: // A cancel may hit before the first read, but a CopyFail cannot.
		return string(e.Routine) == "CopyGetData"
	case len(e.Where) == 0: // Foreign keys are checked after the last row.
		return bytes.HasPrefix(e.Code, []byte(integrityViolation))
	}
	return bytes.HasPrefix(outermostContext, []byte("COPY "))
}

// receivedOther is the part of MatchAnswerToPending for an answer that is not the successful completion of next, the oldest pending message.
func (c *Conversation) receivedOther(answerType byte, next PendingMessage) bool {
	if c.hasLostTrack {
		return true
	}
	runsStatement := next.Type == wire.MsgQuery || next.Type == wire.MsgExecute
	switch answerType {
	case wire.MsgRowDescription:
		return next.Type == wire.MsgQuery
	case wire.MsgCommandComplete, wire.MsgEmptyQueryResponse:
		c.endCopy()
		return next.Type == wire.MsgQuery
	case wire.MsgDataRow, wire.MsgCopyData, wire.MsgCopyDone, wire.MsgParameterDescription:
		return true
	case wire.MsgFunctionCallResponse:
		c.endCopy()
		return next.Type == wire.MsgFunctionCall
	case wire.MsgErrorResponse:
		c.dropSkippedAfterError(next)
		return true
	case wire.MsgCopyInResponse:
		if runsStatement {
			c.beginCopyIn(next)
		}
		return runsStatement
	case wire.MsgCopyOutResponse:
		c.copying = copyOut
		return runsStatement
	case wire.MsgCopyBothResponse:
		c.hasLostTrack = true
		c.onlyReplicates = c.pending.len() == 1 && c.txStatus == wire.TxIdle
		return runsStatement
	}
	return IsAsynchronous(answerType)
}

// IsAsynchronous reports whether a server may send a message of this type at any time, for reasons that have nothing to do with a
// statement.
func IsAsynchronous(answerType byte) bool {
	return answerType == wire.MsgNoticeResponse || answerType == wire.MsgParameterStatus || answerType == wire.MsgNotificationResponse
}

// NoteReadyForQuery records a ReadyForQuery with its transaction status. It returns false if the status is invalid, or if the server owes
// no ReadyForQuery.
func (c *Conversation) NoteReadyForQuery(status byte) bool {
	if c.hasLostTrack {
		c.txStatus = status
		return true
	}
	isStatus := status == wire.TxIdle || status == wire.TxOpen || status == wire.TxFailed
	next := c.OldestPending()
	switch {
	case !isStatus:
		return false
	case c.MaySendExtraReadyForQuery() && next.Type != wire.MsgSync:
		c.possibleExtraReadies--
		c.unsynced = c.unsynced && !c.skipping
		c.skipping = false
	case endsRequest(next.Type):
		c.pop(next)
	default:
		return false
	}
	c.copying = noCopy
	c.txStatus = status
	return true
}

func endsRequest(messageType byte) bool {
	return messageType == wire.MsgQuery || messageType == wire.MsgSync || messageType == wire.MsgFunctionCall
}

// pop removes next, which must be the oldest pending message, from the queue.
func (c *Conversation) pop(next PendingMessage) {
	if next.Owner.IsForStatementCache() {
		c.pendingStatementMessages--
	}
	c.pending.pop()
	if c.hasEarlyCopy {
		c.dropCopyPlaceholders()
	}
}

// dropCopyPlaceholders removes the entries at the front of the queue that stand for COPY messages which the client sent before a COPY
// began. The server does not answer them, and their COPY is over or has never begun.
func (c *Conversation) dropCopyPlaceholders() {
	for c.OldestPending() == earlyCopyData || c.OldestPending() == earlyCopyEnd {
		c.pending.pop()
	}
}

// dropSkippedAfterError handles an ErrorResponse to next, the oldest pending message. If next is a message of the extended protocol, it is
// removed together with the messages that the server skips, up to the next Sync.
func (c *Conversation) dropSkippedAfterError(next PendingMessage) {
	c.lastErrorPosition, _ = c.PendingPositions()
	unreadSyncs := c.syncsInCopy
	c.endCopy()
	if next.Type == 0 || endsRequest(next.Type) {
		c.hasLostTrack = unreadSyncs > 0 // No driver sends a Sync during a COPY that a Query started, so that case is not tracked.
		return
	}
	c.possibleExtraReadies = unreadSyncs
	for !c.pending.isEmpty() {
		skipped := c.pending.at(0)
		if skipped.Type == wire.MsgSync {
			return
		}
		// A Sync that the failed COPY left unread may have ended the skipping before this message.
		isCopy := skipped == next || skipped == earlyCopyData || skipped == earlyCopyEnd
		c.hasLostTrack = c.hasLostTrack || unreadSyncs > 0 && !isCopy
		c.pop(skipped)
	}
	c.skipping = true
}

// beginCopyIn handles a CopyInResponse. It removes the pending messages that the client sent before it knew of the COPY, up to a CopyDone
// or CopyFail, because the server reads them as the COPY's input. The statement itself stays pending, because its CommandComplete comes at
// the end of the COPY.
func (c *Conversation) beginCopyIn(statement PendingMessage) {
	c.endCopy()
	c.copying = copyIn
	c.hasCopyInput = false
	c.pending.pop()
	for !c.pending.isEmpty() && c.copying == copyIn {
		m := c.pending.at(0)
		c.pending.pop()
		switch m {
		case earlyCopyEnd:
			c.copying = copyInEnded
		case earlyCopyData:
			c.hasCopyInput = true
		case PendingMessage{Type: wire.MsgSync}:
			c.sentSyncInCopy()
		default: // Any other message makes PostgreSQL fail the COPY.
			c.hasLostTrack = true
		}
	}
	if statement.Type == wire.MsgExecute && !c.OwesReadyForQuery() {
		c.unsynced = true // A Sync that the COPY ignored does not end the batch.
	}
	c.pending.pushFront(statement)
}
