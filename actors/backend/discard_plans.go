package backend

import (
	"fencepost/actors/backend/prepared"
	"fencepost/internal/conversation"
	"fencepost/internal/wire"
)

// AppendDiscardPlansRequest appends DISCARD PLANS as a request of its own, whose answers the client does not get. The connection must be
// between two requests.
func (b *Backend) AppendDiscardPlansRequest(out []byte) []byte {
	b.conversation.NoteSentTrailer(unreadAnswers{})
	return wire.AppendSync(append(out, prepared.DiscardPlansMessages...))
}

type unreadAnswers struct{}

// Answered implements conversation.AnswerHandler.
func (unreadAnswers) Answered(*conversation.Answer) {}
