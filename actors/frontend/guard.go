package frontend

import (
	"bytes"

	"fencepost/actors/frontend/phase"
	"fencepost/internal/pgerr"
	"fencepost/internal/replay"
	"fencepost/internal/wire"
)

// A lost read is sent again only after a server has proved that it does not write. As a second line of defence it runs inside a
// READ ONLY transaction of Fencepost's own, the guard, where a write would fail. The client must not notice that transaction.

// runGuarded sends the read when the guard is open. Whatever the client has sent after the read stays in the stash, out of the guard.
func (f *Frontend) runGuarded() {
	progress := &f.lease.replay
	stashed, length := f.conn.Stashed(), f.loss.request.Len
	progress.read = bytes.Clone(stashed[:length])
	progress.unsent = progress.read
	f.conn.Stash(stashed[length:])
	f.loss.moveTo(guarded)
	f.enter(phase.Active)
	f.lease.timesTransaction = true
	f.relayReplayed()
}

// answerInGuard returns what the client gets for a part of the read's answer.
func (f *Frontend) answerInGuard(p []byte) (out []byte) {
	for len(p) > 0 {
		m, n, err := f.lease.replay.scanner.Next(p)
		if err != nil {
			break // the backend has read it before and would have failed
		}
		piece := p[:n]
		p = p[n:]
		if isRefusedWrite(&m) {
			f.loss.outcome = replay.Unknown // the first run had no guard, so it may have written
			piece = wire.AppendError(nil, f.loss.failed(replay.MayWrite, "it tried to write"))
		}
		out = append(out, piece...)
		if m.Type == wire.MsgReadyForQuery && m.Last {
			out[len(out)-1] = wire.TxIdle // the transaction status, which would show the guard
			f.loss.survived()
		}
	}
	return out
}

func isRefusedWrite(m *wire.Fragment) bool {
	if m.Type != wire.MsgErrorResponse || !m.First || !m.Last {
		return false
	}
	fields, _ := wire.ErrorFields(m.Body)
	return string(fields.Code) == pgerr.ReadOnlyTransaction
}

// closeGuard rolls the guard back when the client has its answer.
func (f *Frontend) closeGuard() {
	f.loss.moveTo(closingGuard)
	f.ask(ownSQL(forReplay, "ROLLBACK", (*Frontend).guardClosed))
}

func (f *Frontend) guardClosed([]byte) {
	if f.lease.inTransaction() { // a cancel that came too late for the read has hit the ROLLBACK
		f.dropConnection()
		return
	}
	f.lease.replay = replayProgress{}
	f.loss = nil
	f.resume()
}
