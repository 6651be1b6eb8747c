package resetrewrite

import (
	"slices"

	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// waitIfFormatFixIsDue makes the current statement wait, inside a transaction, for the query that restores the client's spelling of a list
// setting. That query takes the transaction's snapshot, so it must run no earlier than the first statement that takes a snapshot anyway.
func (s *Rewriter) waitIfFormatFixIsDue(r *relay.ChunkForwarder) {
	server := r.Server
	if !s.listFormatDiffersInTx {
		return
	}
	if server.IsBetweenRequests() && server.TxStatus() == wire.TxOpen && r.LastSQL.Facts.Has(sqltext.SingleDML) {
		r.IsStopped = true
		s.formatFixIsDue = true
	}
}

// QueryWhenAllAnswered implements relay.Feature. After the reset of a list such as search_path the value is right again, but SHOW would
// print it with other quotes and spaces than the client's startup packet had. The returned query restores the client's spelling.
func (s *Rewriter) QueryWhenAllAnswered() *relay.InternalQuery {
	l := s.lease
	if !l.InTransaction() {
		clear(s.portals)
		s.formatFixIsDue = s.formatFixIsDue || s.listFormatDiffersInSession
		s.listFormatDiffersInSession = false
	}
	if !s.formatFixIsDue {
		return nil
	}
	s.listFormatDiffersInTx = false
	s.formatFixIsDue = false
	statements, names := state.RestoreListSpellingSQL(l.Session.StartupSettings, l.InTransaction())
	if !l.InTransaction() {
		statements = slices.Insert(statements, 0, ownsql.SetReadCommitted)
		if l.Mode != shared.SessionMode {
			l.NoteSessionEffects(&sqltext.SessionReport{Effects: sqltext.ChangesSettings, SettingNames: names}, &catalog.SideEffects{})
		}
	}
	q := l.NewQueryBetweenRequests(statements...)
	q.OnResult = relay.FirstError
	return q
}
