package request

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// CommitWatch follows the messages that are sent inside a transaction, and tells whether any of them may commit something. That
// decides what the client hears if the server vanishes before it has answered them.
//
// A client that is told "not committed" may repeat its transaction, so whatever is not certain counts as a commit. The zero value
// stands for an open transaction in which the server has answered everything. The owner goes back to the zero value whenever that
// is so again.
type CommitWatch struct {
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
	// portalIsKnown is set while the unnamed portal is bound to such a statement.
	portalIsKnown bool
}

// MayCommit reports whether a message that was sent may commit.
func (w *CommitWatch) MayCommit() bool { return w.mayCommit || w.awaitsBegin }

// IsFollowing reports whether further messages can still change what MayCommit says in the end.
func (w *CommitWatch) IsFollowing() bool { return !w.mayCommit }

// ReliesOnBegin reports whether nothing that was sent can commit, unless the unconfirmed BEGIN in front of it fails.
func (w *CommitWatch) ReliesOnBegin() bool { return w.awaitsBegin && !w.mayCommit }

// NoteOutside is called before p is sent outside a transaction. Every statement there commits, unless it follows a BEGIN.
func (w *CommitWatch) NoteOutside(p []byte) {
	if w.MayCommit() {
		return
	}
	w.awaitsBegin = isBeginAndMore(p)
	w.mayCommit = !w.awaitsBegin
}

// isBeginAndMore does not read the text of a Query that comes alone, because most requests are of that kind.
func isBeginAndMore(p []byte) bool {
	if len(p) > 0 && p[0] == wire.MsgClose {
		p = p[LeadingClosesLen(p):]
	}
	if len(p) == 0 || p[0] != wire.MsgQuery {
		return false
	}
	m, hasHeader := First(p)
	if !hasHeader || !m.IsWhole() || m.Len() == len(p) {
		return false
	}
	kind, _, _ := sqltext.Bare(m.Body)
	return kind == sqltext.Begin
}

// NoteBegun says that the server has confirmed that BEGIN.
func (w *CommitWatch) NoteBegun() { w.awaitsBegin = false }

// Sent notes a message that is being sent. effect is that of its text if it is a Query or a Parse.
func (w *CommitWatch) Sent(m Message, effect sqltext.Effect) {
	if w.mayCommit {
		return
	}
	switch m.Type {
	case wire.MsgQuery, wire.MsgParse, wire.MsgExecute, wire.MsgFunctionCall: // A Bind has its names in front of its long parameters.
		if !m.IsWhole() {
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
			w.ParsedUnnamed(effect)
		}
	case wire.MsgBind:
		w.portalIsKnown = w.unnamedIsKnown && m.BindsUnnamed()
	case wire.MsgExecute:
		w.noteExecute(m.Portal())
	case wire.MsgFunctionCall:
		w.noteStatement(sqltext.Stays)
	}
}

// ParsedUnnamed notes a whole Parse of the unnamed statement. For a Parse that was sent in pieces, call it instead of Sent, when
// the last piece has gone.
func (w *CommitWatch) ParsedUnnamed(effect sqltext.Effect) {
	w.unnamedIsKnown = true
	switch effect {
	case sqltext.MayCommit:
		w.mayCommit = true
	case sqltext.RollsBack:
		w.unnamedRollsBack = true
	}
}

func (w *CommitWatch) forgetUnnamed() {
	w.unnamedIsKnown = false
	w.portalIsKnown = false
}

func (w *CommitWatch) noteExecute(portal []byte) {
	switch {
	case len(portal) > 0 || !w.portalIsKnown:
		w.mayCommit = true
	case w.unnamedRollsBack:
		w.noteStatement(sqltext.RollsBack)
	default:
		w.noteStatement(sqltext.Stays)
	}
}

func (w *CommitWatch) noteStatement(effect sqltext.Effect) {
	switch {
	case effect == sqltext.Nothing: // an empty query
	case effect == sqltext.MayCommit || w.rolledBack:
		w.mayCommit = true
	case effect == sqltext.RollsBack:
		w.rolledBack = true
	}
}
