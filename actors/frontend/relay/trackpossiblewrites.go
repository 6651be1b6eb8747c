package relay

import (
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A standby refuses a write. A standby that has been promoted accepts it, although that server may never become the elected primary. The
// backend then withholds the answer from the client (actors/backend/holdunelectedwrites.go). This file finds out which requests may write,
// because the backend needs to know that.

// standbyWrites tracks which of a lease's statements may write, while the lease's server is not the elected primary.
type standbyWrites struct {
	// unansweredMayWrite says that an unanswered request may write.
	unansweredMayWrite bool
	// unnamed describes the unnamed statement that was parsed last in this lease.
	unnamed unnamedStatementAccess
	// namedMayWrite says that a named statement which may write was prepared in this lease.
	namedMayWrite bool
}

type unnamedStatementAccess uint8

const (
	unnamedNotParsed unnamedStatementAccess = iota
	unnamedOnlyReads
	unnamedMayWrite
)

// MayHaveWritten implements backend.ClientState. It reports whether an unanswered message to a server other than the elected primary may
// write. It is false while a request is being repeated inside a READ ONLY transaction, which cannot write.
func (l *Lease) MayHaveWritten() bool {
	return l.writes.unansweredMayWrite && !l.Replay.InReadOnlyReplay
}

// notePossibleWrite records whether a message may write. It is called for messages to a backend for which IsHostUnelected is true.
func (r *ChunkForwarder) notePossibleWrite(m request.Message) {
	writes := &r.writes
	switch m.Type {
	case wire.MsgQuery:
		if r.LastSQL.Facts.MayAffectSession(sqltext.MayPinSession | sqltext.RunsUnseenCode) { // PREPARE makes a statement that a Bind can run
			writes.namedMayWrite = true
		}
		writes.unansweredMayWrite = writes.unansweredMayWrite || r.mayCallUserFunction() || r.textMayWrite(m)
	case wire.MsgParse:
		writes.noteParse(m.IsUnnamedParse(), r.textMayWrite(m))
	case wire.MsgBind:
		writes.unansweredMayWrite = writes.unansweredMayWrite || r.bindMayWrite(m)
	case wire.MsgFunctionCall:
		writes.unansweredMayWrite = true
	}
}

func (r *ChunkForwarder) textMayWrite(m request.Message) bool {
	return !m.IsComplete() || sqltext.MayWrite(m.SQLText(), r.LastSQL.Facts)
}

// noteParse remembers whether a parsed statement may write, for a later Bind.
func (w *standbyWrites) noteParse(isUnnamed, mayWrite bool) {
	switch {
	case !isUnnamed:
		w.namedMayWrite = w.namedMayWrite || mayWrite
	case mayWrite:
		w.unnamed = unnamedMayWrite
	default:
		w.unnamed = unnamedOnlyReads
	}
}

func (r *ChunkForwarder) bindMayWrite(m request.Message) bool {
	bind, hasNames := m.AsBind()
	switch {
	case !hasNames, r.mayCallUserFunction():
		return true
	case len(bind.Statement) == 0 && r.writes.unnamed != unnamedNotParsed:
		return r.writes.unnamed == unnamedMayWrite
	case r.Mode == shared.SessionMode: // In session mode, not every statement's text is kept.
		return r.writes.namedMayWrite
	}
	text := r.Reader.PreparedText(r.Session.PreparedLookup(), bind.Statement)
	return len(text) == 0 || sqltext.MayWrite(text, r.Session.PreparedNames.Facts(bind.Statement))
}

// mayCallUserFunction reports whether the catalog shows that the statement calls a user's function, by name or indirectly, for example
// through a view. It returns false if the catalog sets CallsUserFunction for every statement. That flag then says nothing about this
// statement, and would make every read count as a write.
func (r *ChunkForwarder) mayCallUserFunction() bool {
	if r.SideEffects.Flags&catalog.CallsUserFunction == 0 {
		return false
	}
	return r.CurrentCatalog().EffectsOfEveryStatement().Flags&catalog.CallsUserFunction == 0
}
