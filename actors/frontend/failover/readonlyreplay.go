package failover

import (
	"bytes"

	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// A lost read is sent again only after a server has confirmed that it does not write. As a second line of defence it runs inside a READ
// ONLY transaction that Fencepost opens, where a write would fail. The client must not notice that transaction.

// replayReadOnly has the session send the read again. It is called when the READ ONLY transaction is open. Whatever the client has sent
// after the read stays in the stash.
func (l *connectionLoss) replayReadOnly() NextAction {
	status := l.session.Snapshot()
	progress := &status.Lease.Replay
	stashed, length := status.Buffers.Stashed(), l.request.Len
	progress.ReadOnlyRequest = bytes.Clone(stashed[:length])
	progress.UnsentBytes = progress.ReadOnlyRequest
	status.Buffers.Stash(stashed[length:])
	l.setState(replayingReadOnly)
	return NextAction{Kind: SendReadOnlyReplay}
}

// hideReadOnlyTransaction replaces the answers that would reveal the READ ONLY transaction to the client: the ReadyForQuery, and the error
// for a refused write.
func (l *connectionLoss) hideReadOnlyTransaction(answers conversation.Answers) {
	for i := range answers {
		switch a := &answers[i]; {
		case a.Type == wire.MsgReadyForQuery:
			*a = conversation.NewAnswer(relay.ReadyForQueryIdle)
			l.recordSurvived()
		case isRefusedWrite(a):
			l.outcome = replay.Unknown // the first run was not READ ONLY, so it may have written
			e := l.recordFailure(replay.MayWrite, "it tried to write")
			l.NoteError(e)
			*a = conversation.NewAnswer(wire.AppendError(nil, e))
		}
	}
}

func isRefusedWrite(a *conversation.Answer) bool {
	return a.StartsMessage(wire.MsgErrorResponse) && !a.IsUnfinished && string(a.ErrorFields().Code) == pgerr.ReadOnlyTransaction
}

// EndReadOnlyReplay rolls back the READ ONLY transaction of a replay. It is called when the client has its answer.
func (h *Handler) EndReadOnlyReplay() {
	lost := h.loss
	lost.setState(rollingBackReplay)
	lost.session.RunInternalQuery(relay.NewInternalQuery(relay.ForReplay, "ROLLBACK"), func([]byte) NextAction {
		l := lost.session.Snapshot().Lease
		if l.InTransaction() { // a cancel that came too late for the read has hit the ROLLBACK
			return NextAction{Kind: DiscardBackend}
		}
		l.Replay = relay.ReplayState{}
		h.loss = nil
		return NextAction{Kind: FinishRequest}
	})
}
