package conversation

import (
	"bytes"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// This file strikes out the messages that the server has answered.

// ends has, for each type of answer that can end the server's work on a message of the extended protocol, the type of that message.
var ends = [256]byte{
	wire.MsgParseComplete:      wire.MsgParse,
	wire.MsgBindComplete:       wire.MsgBind,
	wire.MsgCloseComplete:      wire.MsgClose,
	wire.MsgRowDescription:     wire.MsgDescribe,
	wire.MsgNoData:             wire.MsgDescribe,
	wire.MsgCommandComplete:    wire.MsgExecute,
	wire.MsgEmptyQueryResponse: wire.MsgExecute,
	wire.MsgPortalSuspended:    wire.MsgExecute,
}

// Received notes a server's message other than ReadyForQuery. It reports false if that answers nothing which is open.
func (c *Conversation) Received(answerType byte) bool {
	next := c.Next()
	if next.Type == 0 || ends[answerType] != next.Type || next.Owner == Refusal {
		return c.receivedOther(answerType, next)
	}
	c.endCopy()
	c.pop(next)
	return true
}

// endCopy is called for an answer which shows that the server has left any earlier COPY behind.
func (c *Conversation) endCopy() {
	c.copying = noCopy
	c.syncsInCopy, c.syncsBeforeInput, c.surplusReadies = 0, 0, 0
}

// PreviewError is called before Received for an error. One that a COPY has met in its input shows that the server has read and
// ignored the Syncs before that input.
func (c *Conversation) PreviewError(e wire.Fields) {
	if c.syncsBeforeInput > 0 && isAboutCopyInput(e) {
		c.syncsInCopy -= c.syncsBeforeInput
		c.syncsBeforeInput = 0
	}
}

// isAboutCopyInput may miss such an error, for example in some languages. See CopyFrom in PostgreSQL's copyfrom.c.
func isAboutCopyInput(e wire.Fields) bool {
	const integrityViolation = "23" // a class of SQLSTATEs
	outermostContext := e.Where[bytes.LastIndexByte(e.Where, '\n')+1:]
	switch {
	case string(e.Code) == pgerr.QueryCanceled: // A cancel may hit before the first read, and a CopyFail cannot.
		return string(e.Routine) == "CopyGetData"
	case len(e.Where) == 0: // Foreign keys are checked after the last row.
		return bytes.HasPrefix(e.Code, []byte(integrityViolation))
	}
	return bytes.HasPrefix(outermostContext, []byte("COPY "))
}

// receivedOther is Received for an answer that is not the success of the next message.
func (c *Conversation) receivedOther(answerType byte, next Message) bool {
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
		c.failed(next)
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
		c.onlyStreams = c.open.len() == 1 && c.status == wire.TxIdle
		return runsStatement
	}
	return IsAsynchronous(answerType)
}

// IsAsynchronous reports whether a server may send such a message at any time, for reasons that have nothing to do with a statement.
func IsAsynchronous(answerType byte) bool {
	return answerType == wire.MsgNoticeResponse || answerType == wire.MsgParameterStatus || answerType == wire.MsgNotificationResponse
}

// Ready notes a ReadyForQuery. It reports false if the server does not owe one.
func (c *Conversation) Ready(status byte) bool {
	if c.hasLostTrack {
		c.status = status
		return true
	}
	isStatus := status == wire.TxIdle || status == wire.TxOpen || status == wire.TxFailed
	next := c.Next()
	switch {
	case !isStatus:
		return false
	case c.MayOweReady() && next.Type != wire.MsgSync:
		c.surplusReadies--
		c.unsynced = c.unsynced && !c.skipping
		c.skipping = false
	case endsRequest(next.Type):
		c.pop(next)
	default:
		return false
	}
	c.copying = noCopy
	c.status = status
	return true
}

func endsRequest(messageType byte) bool {
	return messageType == wire.MsgQuery || messageType == wire.MsgSync || messageType == wire.MsgFunctionCall
}

// pop strikes out the next message.
func (c *Conversation) pop(next Message) {
	if next.Owner.IsAboutStatements() {
		c.aboutStatements--
	}
	c.open.pop()
	if c.hasEarlyCopy {
		c.dropLateCopy()
	}
}

// dropLateCopy strikes out the messages for a COPY that is over, or has never begun.
func (c *Conversation) dropLateCopy() {
	for c.Next() == earlyCopyData || c.Next() == earlyCopyEnd {
		c.open.pop()
	}
}

// failed strikes out what the server skips after an error.
func (c *Conversation) failed(next Message) {
	c.lastFailure, _ = c.Positions()
	unreadSyncs := c.syncsInCopy
	c.endCopy()
	if next.Type == 0 || endsRequest(next.Type) {
		c.hasLostTrack = unreadSyncs > 0 // No driver sends a Sync into the COPY of a Query.
		return
	}
	c.surplusReadies = unreadSyncs
	for !c.open.isEmpty() {
		skipped := c.open.at(0)
		if skipped.Type == wire.MsgSync {
			return
		}
		// One of those Syncs may have ended the skipping before this message.
		isCopy := skipped == next || skipped == earlyCopyData || skipped == earlyCopyEnd
		c.hasLostTrack = c.hasLostTrack || unreadSyncs > 0 && !isCopy
		c.pop(skipped)
	}
	c.skipping = true
}

// beginCopyIn strikes out what the client has sent before it knew of the COPY. The server reads all that as the COPY's data, up to a
// CopyDone or CopyFail. The statement itself stays open, because its CommandComplete comes at the end of the COPY.
func (c *Conversation) beginCopyIn(statement Message) {
	c.endCopy()
	c.copying = copyIn
	c.hasCopyInput = false
	c.open.pop()
	for !c.open.isEmpty() && c.copying == copyIn {
		m := c.open.at(0)
		c.open.pop()
		switch m {
		case earlyCopyEnd:
			c.copying = copyInEnded
		case earlyCopyData:
			c.hasCopyInput = true
		case Message{Type: wire.MsgSync}:
			c.sentSyncInCopy()
		default: // PostgreSQL fails the COPY for it.
			c.hasLostTrack = true
		}
	}
	if statement.Type == wire.MsgExecute && !c.OwesReady() {
		c.unsynced = true // A Sync that was ignored does not count.
	}
	c.open.pushFront(statement)
}
