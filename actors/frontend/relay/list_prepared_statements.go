package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// listsPreparedStatements reports whether a statement may read pg_prepared_statements. r.SideEffects must be set for the statement.
func (r *ChunkForwarder) listsPreparedStatements(facts sqltext.Facts) bool {
	return facts.Has(sqltext.ListsPreparedStatements) || r.SideEffects.Flags&catalog.ListsPreparedStatements != 0
}

// hideOtherClientsStatements closes the prepared statements of other clients in front of the present message, because their texts contain
// those clients' constants and settings. It may make the message wait instead. A returned error ends the session.
func (r *ChunkForwarder) hideOtherClientsStatements() *pgerr.Error {
	if r.Server.SkipsUntilSync() || r.Server.CopyingIn() {
		return nil // The server does not run the message.
	}
	names := r.Session.EnsurePreparedNames(r.LoopState)
	if r.nameIsUncertain() {
		return r.errorIfTrackIsLost()
	}
	r.BeginEdit()
	r.EditedOutput = names.CloseOtherClients(r.EditedOutput, r.Backend.Statements())
	for _, name := range r.Backend.Guard.TakePreparedNames() { // A direct connection would not show these either.
		r.EditedOutput = r.Backend.Statements().CloseInternal(r.EditedOutput, name)
	}
	return nil
}
