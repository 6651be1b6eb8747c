package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// CommitTracker follows the messages that are sent inside a transaction, and reports whether any of them may commit something. The result
// decides which error the client gets if the server vanishes before it has answered them.
//
// A client that is told "not committed" may repeat its transaction, so every uncertain case counts as a commit. The zero value stands for
// an open transaction in which the server has answered everything. The owner resets the tracker to the zero value whenever that state is
// reached again.
type CommitTracker struct {
	mayCommit bool
	// awaitsBegin is set while the server has not confirmed the BEGIN that the messages follow.
	awaitsBegin bool
	// rolledBack is set once a ROLLBACK was sent. A later statement runs outside the transaction, and commits by itself.
	rolledBack bool
	// unnamedIsKnown is set while the unnamed statement is one whose text was seen.
	unnamedIsKnown bool
	// unnamedRollsBack is set if the unnamed statement may be a ROLLBACK. A later Parse does not clear it, because a portal of the
	// earlier one may still run, and assuming a ROLLBACK is the cautious choice.
	unnamedRollsBack bool
	// portalIsKnown is set while the unnamed portal is bound to an unnamed statement whose text was seen.
	portalIsKnown bool
}

// MayCommit reports whether a message that was sent may commit.
func (w *CommitTracker) MayCommit() bool { return w.mayCommit || w.awaitsBegin }

// ResultMayStillChange reports whether further messages can still change the final result of MayCommit.
func (w *CommitTracker) ResultMayStillChange() bool { return !w.mayCommit }

// ReliesOnBegin reports whether the messages that were sent can commit only if the unconfirmed BEGIN in front of them fails.
func (w *CommitTracker) ReliesOnBegin() bool { return w.awaitsBegin && !w.mayCommit }

// NoteSentOutsideTransaction is called before p is sent outside a transaction. Every statement there commits, unless it follows a BEGIN.
func (w *CommitTracker) NoteSentOutsideTransaction(p []byte) {
	if w.MayCommit() {
		return
	}
	w.awaitsBegin = isBeginAndMore(p)
	w.mayCommit = !w.awaitsBegin
}

// isBeginAndMore reports whether p, after any leading Close messages, has a Query with a BEGIN that more bytes follow. It does not read the
// SQL of a Query that comes alone, because most requests are a single Query.
func isBeginAndMore(p []byte) bool {
	if len(p) > 0 && p[0] == wire.MsgClose {
		p = p[LeadingClosesLen(p):]
	}
	if len(p) == 0 || p[0] != wire.MsgQuery {
		return false
	}
	m, hasHeader := FirstMessage(p)
	if !hasHeader || !m.IsComplete() || m.Len() == len(p) {
		return false
	}
	kind, _, _ := sqltext.ParseTxnControl(m.Body)
	return kind == sqltext.KindBegin
}

// NoteBeginConfirmed records that the server has confirmed the BEGIN that NoteSentOutsideTransaction has seen.
func (w *CommitTracker) NoteBeginConfirmed() { w.awaitsBegin = false }

// NoteSent records a message that is being sent. For a Query or Parse, effect is what the message's SQL does to the transaction.
func (w *CommitTracker) NoteSent(m Message, effect sqltext.TxnEffect) {
	if w.mayCommit {
		return
	}
	switch m.Type {
	case wire.MsgQuery, wire.MsgParse, wire.MsgExecute, wire.MsgFunctionCall:
		// An incomplete Bind can still be read, because its names come before its long parameters.
		if !m.IsComplete() {
			w.mayCommit = true
			return
		}
	}
	switch m.Type {
	case wire.MsgQuery:
		w.noteStatement(effect)
		w.forgetUnnamed()
	case wire.MsgSync:
		// If an error has made the server skip the last Parse, the unnamed statement is now an older one again.
		w.forgetUnnamed()
	case wire.MsgParse:
		if m.IsUnnamedParse() { // a named statement does nothing before a Bind names it
			w.NoteUnnamedParse(effect)
		}
	case wire.MsgBind:
		w.portalIsKnown = w.unnamedIsKnown && m.BindsUnnamedToUnnamedPortal()
	case wire.MsgExecute:
		w.noteExecute(m.ExecutePortalName())
	case wire.MsgFunctionCall:
		w.noteStatement(sqltext.StaysInTxn)
	}
}

// NoteUnnamedParse records a whole Parse of the unnamed statement. For a Parse that is sent in pieces, call it instead of NoteSent, after
// the last piece has been sent.
func (w *CommitTracker) NoteUnnamedParse(effect sqltext.TxnEffect) {
	w.unnamedIsKnown = true
	switch effect {
	case sqltext.MayCommit:
		w.mayCommit = true
	case sqltext.RollsBack:
		w.unnamedRollsBack = true
	}
}

func (w *CommitTracker) forgetUnnamed() {
	w.unnamedIsKnown = false
	w.portalIsKnown = false
}

func (w *CommitTracker) noteExecute(portal []byte) {
	switch {
	case len(portal) > 0 || !w.portalIsKnown:
		w.mayCommit = true
	case w.unnamedRollsBack:
		w.noteStatement(sqltext.RollsBack)
	default:
		w.noteStatement(sqltext.StaysInTxn)
	}
}

func (w *CommitTracker) noteStatement(effect sqltext.TxnEffect) {
	switch {
	case effect == sqltext.NoStatement: // an empty query
	case effect == sqltext.MayCommit || w.rolledBack:
		w.mayCommit = true
	case effect == sqltext.RollsBack:
		w.rolledBack = true
	}
}
