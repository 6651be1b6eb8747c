package conversation

import "fencepost/internal/wire"

// This file strikes out the messages that the server has answered.

// Received notes a server's message other than ReadyForQuery. It reports false if that answers nothing which is open.
func (c *Conversation) Received(answerType byte) bool {
	if c.hasLostTrack || answersNothing(answerType) {
		return true
	}
	next := c.Next()
	runsStatement := next.Type == wire.MsgQuery || next.Type == wire.MsgExecute
	switch answerType {
	case wire.MsgParseComplete:
		return c.strike(next, wire.MsgParse)
	case wire.MsgBindComplete:
		return c.strike(next, wire.MsgBind)
	case wire.MsgCloseComplete:
		return c.strike(next, wire.MsgClose)
	case wire.MsgNoData:
		return c.strike(next, wire.MsgDescribe)
	case wire.MsgRowDescription:
		return next.Type == wire.MsgQuery || c.strike(next, wire.MsgDescribe)
	case wire.MsgCommandComplete, wire.MsgEmptyQueryResponse:
		c.copying = noCopy
		return next.Type == wire.MsgQuery || c.strike(next, wire.MsgExecute)
	case wire.MsgPortalSuspended:
		return c.strike(next, wire.MsgExecute)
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
	return false
}

func answersNothing(answerType byte) bool {
	switch answerType {
	case wire.MsgDataRow, wire.MsgCopyData, wire.MsgCopyDone, wire.MsgParameterDescription:
		return true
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
	if !isStatus || !endsRequest(c.Next().Type) {
		return false
	}
	c.open.pop()
	c.copying = noCopy
	c.status = status
	c.Next() // This drops the messages of a COPY that is over.
	return true
}

func endsRequest(messageType byte) bool {
	return messageType == wire.MsgQuery || messageType == wire.MsgSync || messageType == wire.MsgFunctionCall
}

// strike takes the next message for answered, if it is of this type and may succeed.
func (c *Conversation) strike(next Message, messageType byte) bool {
	if next.Type != messageType || next.Owner == Refusal {
		return false
	}
	c.pop(next)
	return true
}

func (c *Conversation) pop(next Message) {
	if next.Owner.IsAboutStatements() {
		c.aboutStatements--
	}
	c.open.pop()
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
