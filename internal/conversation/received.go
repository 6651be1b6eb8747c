package conversation

import "fencepost/internal/wire"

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
	c.copying = noCopy
	c.pop(next)
	return true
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
		c.copying = noCopy
		return next.Type == wire.MsgQuery
	case wire.MsgDataRow, wire.MsgCopyData, wire.MsgCopyDone, wire.MsgParameterDescription:
		return true
	case wire.MsgFunctionCallResponse:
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
	if !isStatus || !endsRequest(next.Type) {
		return false
	}
	c.pop(next)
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
	c.copying = noCopy
	if next.Type == 0 || endsRequest(next.Type) {
		return
	}
	for c.open.len() > 0 {
		skipped := c.open.at(0)
		if skipped.Type == wire.MsgSync {
			return
		}
		c.pop(skipped)
	}
	c.skipping = true
}

// beginCopyIn strikes out what the client has sent before it knew of the COPY. The server reads all that as the COPY's data, up to a
// CopyDone or CopyFail. The statement itself stays open, because its CommandComplete comes at the end of the COPY.
func (c *Conversation) beginCopyIn(statement Message) {
	c.copying = copyIn
	c.open.pop()
	hasData := false
	for c.open.len() > 0 && c.copying == copyIn {
		m := c.open.at(0)
		c.open.pop()
		switch m {
		case earlyCopyEnd:
			c.copying = copyInEnded
		case earlyCopyData:
			hasData = true
		case Message{Type: wire.MsgSync}: // After the first CopyData the COPY may have failed, and then the Sync is answered.
			c.hasLostTrack = c.hasLostTrack || hasData
		default: // PostgreSQL fails the COPY for it.
			c.hasLostTrack = true
		}
	}
	if statement.Type == wire.MsgExecute && !c.OwesReady() {
		c.unsynced = true // A Sync that was ignored does not count.
	}
	c.open.pushFront(statement)
}
