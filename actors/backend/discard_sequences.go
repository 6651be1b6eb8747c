package backend

import (
	"fencepost/actors/backend/serversession"
	"fencepost/internal/conversation"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// This file puts DISCARD SEQUENCES between a client's messages, without a round trip. The earlier clients' sequence values count as removed
// only when the server has confirmed the statement.

// discardSequencesMessages leave the client's unnamed statement and portal alone. The first Close messages remove what an error may have left.
var discardSequencesMessages = func() []byte {
	const name = state.InternalStatementPrefix + "sequences"
	return wire.AppendExecuteAndClose(wire.AppendClosePortalAndStatement(nil, name), name, state.DiscardSequencesSQL)
}()

// AppendDiscardSequencesInBatch appends the statement as a part of the client's batch. If it fails, the client gets the error, and the
// server skips the rest of the batch.
func (b *Backend) AppendDiscardSequencesInBatch(out []byte) []byte {
	for m := range wire.Messages(discardSequencesMessages) {
		b.conversation.NoteSentSequenceDiscard(m.Type)
	}
	return append(out, discardSequencesMessages...)
}

// AppendDiscardSequencesRequest appends the statement as a request of its own. The connection must be between two requests of a transaction
// block, so that a failure keeps the client's next statement from running.
func (b *Backend) AppendDiscardSequencesRequest(out []byte) []byte {
	b.conversation.NoteSentTrailer(sequenceDiscard{&b.Session})
	return wire.AppendSync(append(out, discardSequencesMessages...))
}

type sequenceDiscard struct{ session *serversession.State }

// Answered implements conversation.AnswerHandler.
func (d sequenceDiscard) Answered(a *conversation.Answer) {
	if a.Type == wire.MsgCommandComplete {
		d.session.NoteEarlierLeftoversRemoved(serversession.SequenceValues)
	}
}
