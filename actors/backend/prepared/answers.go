package prepared

import (
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// These are the messages that the cache follows.
var (
	clientsParse    = conversation.PendingMessage{Type: wire.MsgParse, Owner: conversation.OwnerClientStatement}
	clientsDescribe = conversation.PendingMessage{Type: wire.MsgDescribe, Owner: conversation.OwnerClientStatement}
	clientsClose    = conversation.PendingMessage{Type: wire.MsgClose, Owner: conversation.OwnerClientStatement}
	addedParse      = conversation.PendingMessage{Type: wire.MsgParse, Owner: conversation.OwnerInjectedStatement}
	addedDescribe   = conversation.PendingMessage{Type: wire.MsgDescribe, Owner: conversation.OwnerInjectedStatement}
	addedClose      = conversation.PendingMessage{Type: wire.MsgClose, Owner: conversation.OwnerInjectedStatement}
	deallocation    = conversation.PendingMessage{Type: wire.MsgClose, Owner: conversation.OwnerDeallocate}
	// refused is a Parse, a Bind or a Describe. They all fail in the same way.
	refused = conversation.PendingMessage{Type: wire.MsgBind, Owner: conversation.OwnerForcedError}
)

// Answered notes an answer other than ReadyForQuery in the conversation, and here what it says of ops. It reports false if the server
// cannot have meant it.
func (c *Cache) Answered(answerType byte) bool {
	before := c.Conversation.PendingForStatementCache()
	if before == 0 {
		return c.Conversation.MatchAnswerToPending(answerType)
	}
	answersOp := c.Conversation.OldestPending().Owner.IsForStatementCache()
	ok := c.Conversation.MatchAnswerToPending(answerType)
	switch n := before - c.Conversation.PendingForStatementCache(); {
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
