package conversation

import "slices"

// Message is one that was sent to the server and is not answered.
type Message struct {
	Type  byte
	Owner Owner
}

// Owner says who gets the answer to a message.
type Owner uint8

// The owners. Those from Followed on are about prepared statements, whose cache must hear whether the message has succeeded.
const (
	// Holder is whoever has the connection: as a rule a client, or else a fence or a cleaning.
	Holder Owner = iota
	// Prelude is Fencepost's transaction in front of a client's request. The client gets none of its answers.
	Prelude
	// Followed is a client's own Parse, Describe or Close. The client gets the answer as it is.
	Followed
	// Statements is a Parse, Describe or Close that Fencepost has added. The client does not get the answer.
	Statements
	// Refusal is a message that must fail. The client gets an error of Fencepost's own in place of the server's.
	Refusal
	// Deallocation is the Close that stands for a client's DEALLOCATE. The client gets that command tag.
	Deallocation
)

// IsAboutStatements reports whether the cache of prepared statements follows such messages.
func (o Owner) IsAboutStatements() bool { return o >= Followed }

// IsHidden reports whether the client gets nothing for such a message.
func (o Owner) IsHidden() bool { return o == Prelude || o == Statements }

// SentAboutStatement notes a message whose owner IsAboutStatements. It must not be called while Skipping, or after HasLostTrack.
func (c *Conversation) SentAboutStatement(m Message) {
	c.unsynced = true
	c.open.push(m)
	c.aboutStatements++
}

// SentPrelude notes messages of the extended protocol that the server gets before all that are open.
func (c *Conversation) SentPrelude(types []byte) {
	for i := len(types) - 1; i >= 0; i-- {
		c.open.pushFront(Message{Type: types[i], Owner: Prelude})
	}
}

// InPrelude reports whether a prelude is unanswered.
func (c *Conversation) InPrelude() bool { return !c.open.isEmpty() && c.open.at(0).Owner == Prelude }

// AboutStatements is the number of open messages whose owner IsAboutStatements.
func (c *Conversation) AboutStatements() int { return int(c.aboutStatements) }

// Next is the message that the server answers next. It is the zero value, which belongs to the Holder, if there is none or if that
// is not known.
func (c *Conversation) Next() Message {
	if c.open.isEmpty() || c.hasLostTrack {
		return Message{}
	}
	return c.open.at(0)
}

// OpenMessages returns the unanswered messages, oldest first.
func (c *Conversation) OpenMessages() []Message { return slices.Clone(c.open.all()) }
