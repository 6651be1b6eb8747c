package conversation

import "slices"

// PendingMessage is a message that was sent to the server and has not been answered yet.
type PendingMessage struct {
	Type  byte
	Owner AnswerOwner
}

// AnswerOwner says who gets the answer to a message.
type AnswerOwner uint8

// The values of AnswerOwner. OwnerClientStatement and all later values are for messages about prepared statements. The statement cache must
// learn whether such a message has succeeded.
const (
	// OwnerHolder is whoever holds the connection. That is usually a client, and otherwise a fence or a cleanup.
	OwnerHolder AnswerOwner = iota
	// OwnerPrelude marks the messages of a prelude, Fencepost's transaction in front of a client's request. The client gets none of their
	// answers, except a fatal error.
	OwnerPrelude
	// OwnerSequenceDiscard marks the messages of a DISCARD SEQUENCES that Fencepost has added to a client's batch. The client gets an answer
	// only if it is an error.
	OwnerSequenceDiscard
	// OwnerClientStatement marks a client's own Parse, Describe or Close. The client gets the answer.
	OwnerClientStatement
	// OwnerInjectedStatement marks a message that the statement cache has added. The client gets the answer only if it is an error.
	OwnerInjectedStatement
	// OwnerForcedError marks a message that must fail. The client gets an error from Fencepost instead of the server's error.
	OwnerForcedError
	// OwnerDeallocate marks the Close that is sent instead of a client's DEALLOCATE. The client gets the command tag DEALLOCATE.
	OwnerDeallocate
)

// IsForStatementCache reports whether the prepared statement cache tracks the outcome of messages with this owner.
func (o AnswerOwner) IsForStatementCache() bool { return o >= OwnerClientStatement }

// IsHiddenFromClient reports whether the answer to a successful message with this owner is withheld from the client.
func (o AnswerOwner) IsHiddenFromClient() bool {
	return o == OwnerPrelude || o == OwnerSequenceDiscard || o == OwnerInjectedStatement
}

// NoteSentStatementMessage records a sent message that the statement cache tracks (see AnswerOwner.IsForStatementCache). It must not be
// called while SkipsUntilSync or CannotMatchAnswers is true.
func (c *Conversation) NoteSentStatementMessage(m PendingMessage) {
	c.unsynced = true
	c.pending.push(m)
	c.pendingStatementMessages++
}

// NoteSentSequenceDiscard records a sent message with the owner OwnerSequenceDiscard. It must not be called while SkipsUntilSync or
// CannotMatchAnswers is true.
func (c *Conversation) NoteSentSequenceDiscard(messageType byte) {
	c.unsynced = true
	c.pending.push(PendingMessage{Type: messageType, Owner: OwnerSequenceDiscard})
}

// NoteSentPrelude records the extended-protocol messages of a prelude, given their types. It puts them in front of all pending messages,
// because the server receives them first.
func (c *Conversation) NoteSentPrelude(types []byte) {
	for i := len(types) - 1; i >= 0; i-- {
		c.pending.pushFront(PendingMessage{Type: types[i], Owner: OwnerPrelude})
	}
}

// InPrelude reports whether a prelude is unanswered.
func (c *Conversation) InPrelude() bool {
	return !c.pending.isEmpty() && c.pending.at(0).Owner == OwnerPrelude
}

// PendingForStatementCache returns the number of unanswered messages that the statement cache tracks.
func (c *Conversation) PendingForStatementCache() int { return int(c.pendingStatementMessages) }

// OldestPending returns the message that the server answers next. If no message is pending, or if CannotMatchAnswers is true, it returns
// the zero value, whose owner is OwnerHolder.
func (c *Conversation) OldestPending() PendingMessage {
	if c.pending.isEmpty() || c.hasLostTrack {
		return PendingMessage{}
	}
	return c.pending.at(0)
}

// PendingMessages returns the unanswered messages, oldest first.
func (c *Conversation) PendingMessages() []PendingMessage { return slices.Clone(c.pending.all()) }
