package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// A client's disconnect must not cancel a statement that commits several times (actors/backend/cleanup/cancelabandoned.go). Such a
// statement is recorded when it is sent, because its text may not be kept.

// MayBeRunningMultiCommit reports whether a cancel could leave an unanswered statement half done.
func (l *Lease) MayBeRunningMultiCommit() bool { return l.multiCommitIsUnanswered }

// noteMultiCommitStatement records whether a statement that the server will run may commit before it is finished.
func (l *Lease) noteMultiCommitStatement(facts sqltext.Facts, does catalog.EffectFlags) {
	if facts.Has(sqltext.MayCommitPartway) {
		isAtomic := facts.StatementCount == 1 && does.IsProcedureWithoutCommit()
		l.multiCommitIsUnanswered = l.multiCommitIsUnanswered || !isAtomic
	}
}

// noteMultiCommitBind records whether a Bind in session mode may run a statement that commits before it is finished.
func (l *Lease) noteMultiCommitBind(m *request.Message) {
	bind, hasNames := m.AsBind()
	if !hasNames || l.sessionStatements.Find(bind.Statement).mayMultiCommit {
		l.multiCommitIsUnanswered = true
	}
}
