package prepared

import (
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// These are the messages that the cache follows.
var (
	clientsParse    = conversation.Message{Type: wire.MsgParse, Owner: conversation.Followed}
	clientsDescribe = conversation.Message{Type: wire.MsgDescribe, Owner: conversation.Followed}
	clientsClose    = conversation.Message{Type: wire.MsgClose, Owner: conversation.Followed}
	addedParse      = conversation.Message{Type: wire.MsgParse, Owner: conversation.Statements}
	addedDescribe   = conversation.Message{Type: wire.MsgDescribe, Owner: conversation.Statements}
	addedClose      = conversation.Message{Type: wire.MsgClose, Owner: conversation.Statements}
	deallocation    = conversation.Message{Type: wire.MsgClose, Owner: conversation.Deallocation}
	// refused is a Parse, a Bind or a Describe. They all fail in the same way.
	refused = conversation.Message{Type: wire.MsgBind, Owner: conversation.Refusal}
)

// Answered notes an answer other than ReadyForQuery in the conversation, and here what it says of ops. It reports false if the server
// cannot have meant it.
func (c *Cache) Answered(answerType byte) bool {
	before := c.Conversation.AboutStatements()
	if before == 0 {
		return c.Conversation.Received(answerType)
	}
	answersOp := c.Conversation.Next().Owner.IsAboutStatements()
	ok := c.Conversation.Received(answerType)
	switch n := before - c.Conversation.AboutStatements(); {
	case n == 0:
	case answerType == wire.MsgErrorResponse:
		c.failed(n, answersOp)
	default:
		c.done()
	}
	return ok
}

// Completed notes a command tag. cleared: all prepared statements of the server are gone.
func (c *Cache) Completed(tag []byte) (cleared bool) {
	switch string(tag) {
	case "PREPARE":
		c.sqlNames = true
	case "DEALLOCATE ALL", "DISCARD ALL":
		c.clear()
		return true
	}
	return false
}
