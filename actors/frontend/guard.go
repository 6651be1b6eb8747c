package frontend

import (
	"bytes"

	"fencepost/actors/frontend/phase"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// A lost read is sent again only after a server has proved that it does not write. As a second line of defence it runs inside a
// READ ONLY transaction of Fencepost's own, the guard, where a write would fail. The client must not notice that transaction.

// runGuarded sends the read when the guard is open. Whatever the client has sent after the read stays in the stash, out of the guard.
func (f *Frontend) runGuarded() {
	progress := &f.lease.Replay
	stashed, length := f.Conn.Stashed(), f.loss.request.Len
	progress.Read = bytes.Clone(stashed[:length])
	progress.Unsent = progress.Read
	f.Conn.Stash(stashed[length:])
	f.loss.moveTo(guarded)
	f.enter(phase.Active)
	f.lease.timesTransaction = true
	f.relayReplayed()
}

// hideGuard replaces those of the read's answers that would show the guard.
func (f *Frontend) hideGuard(answers conversation.Answers) {
	for i := range answers {
		switch a := &answers[i]; {
		case a.Type == wire.MsgReadyForQuery:
			*a = conversation.Whole(relay.ReadyIdle)
			f.loss.survived()
		case isRefusedWrite(a):
			f.loss.outcome = replay.Unknown // the first run had no guard, so it may have written
			e := f.loss.failed(replay.MayWrite, "it tried to write")
			f.NoteError(e)
			*a = conversation.Whole(wire.AppendError(nil, e))
		}
	}
}

func isRefusedWrite(a *conversation.Answer) bool {
	return a.Is(wire.MsgErrorResponse) && !a.IsUnfinished && string(a.ErrorFields().Code) == pgerr.ReadOnlyTransaction
}

// closeGuard rolls the guard back when the client has its answer.
func (f *Frontend) closeGuard() {
	f.loss.moveTo(closingGuard)
	f.ask(relay.OwnSQL(relay.ForReplay, "ROLLBACK"), (*Frontend).guardClosed)
}

func (f *Frontend) guardClosed([]byte) {
	if f.lease.InTransaction() { // a cancel that came too late for the read has hit the ROLLBACK
		f.dropConnection()
		return
	}
	f.lease.Replay = relay.ReplayProgress{}
	f.loss = nil
	f.resume()
}
