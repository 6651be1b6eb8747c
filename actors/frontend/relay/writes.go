package relay

import (
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A standby refuses a write, but one that has been promoted does not, and it may never become the elected primary. The backend
// then keeps the answer from the client (backend/promotion.go). For that it must know which requests may write, which this file finds out.

// standbyWrites is what a lease on a server that is not elected knows of the statements that it has sent.
type standbyWrites struct {
	// isUnanswered says that an unanswered request may write.
	isUnanswered bool
	// unnamed describes the unnamed statement that was parsed last in this lease.
	unnamed unnamedAccess
	// namedMayWrite says that a named statement which may write was prepared in this lease.
	namedMayWrite bool
}

type unnamedAccess uint8

const (
	unnamedNotParsed unnamedAccess = iota
	unnamedReads
	unnamedMayWrite
)

// MayHaveWritten implements backend.Client. The READ ONLY transaction of a replay cannot write.
func (l *Lease) MayHaveWritten() bool { return l.writes.isUnanswered && !l.Replay.InOwnTransaction }

// noteWrite notes a message that is being sent to a backend that is Unelected.
func (r *Pass) noteWrite(m request.Message) {
	writes := &r.writes
	switch m.Type {
	case wire.MsgQuery:
		if r.Text.Facts.May(sqltext.Keeps | sqltext.Hidden) { // PREPARE makes a statement that a Bind can run
			writes.namedMayWrite = true
		}
		writes.isUnanswered = writes.isUnanswered || r.reachesUserFunction() || r.textMayWrite(m)
	case wire.MsgParse:
		writes.noteParse(m.IsUnnamedParse(), r.textMayWrite(m))
	case wire.MsgBind:
		writes.isUnanswered = writes.isUnanswered || r.bindMayWrite(m)
	case wire.MsgFunctionCall:
		writes.isUnanswered = true
	}
}

func (r *Pass) textMayWrite(m request.Message) bool {
	return !m.IsWhole() || sqltext.MayWrite(m.Text(), r.Text.Facts)
}

// noteParse remembers what a later Bind needs to know.
func (w *standbyWrites) noteParse(isUnnamed, mayWrite bool) {
	switch {
	case !isUnnamed:
		w.namedMayWrite = w.namedMayWrite || mayWrite
	case mayWrite:
		w.unnamed = unnamedMayWrite
	default:
		w.unnamed = unnamedReads
	}
}

func (r *Pass) bindMayWrite(m request.Message) bool {
	bind, hasNames := m.Bind()
	switch {
	case !hasNames, r.reachesUserFunction():
		return true
	case len(bind.Statement) == 0 && r.writes.unnamed != unnamedNotParsed:
		return r.writes.unnamed == unnamedMayWrite
	case r.Mode == shared.Session: // the texts of a session's statements are not kept
		return r.writes.namedMayWrite
	}
	text := r.Reader.PreparedText(r.Session.Prepared(), bind.Statement)
	return len(text) == 0 || sqltext.MayWrite(text, r.Session.Names.Facts(bind.Statement))
}

// reachesUserFunction reports whether the catalog knows of a function that the statement calls without naming it, as through a view.
// A catalog that says so of every statement tells nothing about this one, and would make a write of each read.
func (r *Pass) reachesUserFunction() bool {
	if r.Reach.Does&catalog.Replaceable == 0 {
		return false
	}
	return r.Knowledge().Everywhere().Does&catalog.Replaceable == 0
}
