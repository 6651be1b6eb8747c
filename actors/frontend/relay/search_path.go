package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// noteSearchPathChanges tells the connection's prepared statements what a Query or Bind that is being sent may do to search_path. text
// returns the SQL, and parameter the value of $n.
func (r *ChunkForwarder) noteSearchPathChanges(facts sqltext.Facts, text func() []byte, parameter func(n int) []byte) {
	statements := r.Backend.Statements()
	if facts.Has(sqltext.SetsLocally) || facts.MayAffectSession(sqltext.ChangesSettings|sqltext.ResetsSettings|sqltext.ResetsAll) {
		for assignment := range sqltext.PathAssignments(text(), parameter) {
			statements.NotePathAssignment(assignment)
		}
	}
	if r.SideEffects.Flags&catalog.SetsSearchPath != 0 {
		statements.NotePathAssignment(sqltext.PathAssignment{})
	}
	if facts.Has(sqltext.StartsByEndingTxn | sqltext.FinishesByEndingTxn | sqltext.RollsBackToSavepoint) {
		statements.NotePathMayBeUndone()
	}
}

func noParameters(int) []byte { return nil }
