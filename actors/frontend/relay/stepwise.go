package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// A client's disconnect must not cancel a statement that commits in steps (backend/abandoned.go). Such a statement is noted when it is
// sent, because its text may not be kept.

// MayCommitInSteps reports whether a cancel could leave an unanswered statement half done.
func (l *Lease) MayCommitInSteps() bool { return l.stepwiseIsUnanswered }

// noteStepwiseRun notes a statement that the server will run.
func (l *Lease) noteStepwiseRun(facts sqltext.Facts, does catalog.Effects) {
	if facts.Is(sqltext.CommitsInSteps) {
		isAtomic := facts.Statements == 1 && does.IsAtomicProcedure()
		l.stepwiseIsUnanswered = l.stepwiseIsUnanswered || !isAtomic
	}
}

// noteStepwiseBind notes a Bind in session mode.
func (l *Lease) noteStepwiseBind(m *request.Message) {
	bind, hasNames := m.Bind()
	if !hasNames || l.sessionStatements.Find(bind.Statement).mayCommitInSteps {
		l.stepwiseIsUnanswered = true
	}
}
