package reset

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

// waitIfRespellingIsDue makes the present statement wait for the respelling inside a transaction. The respelling takes the
// transaction's snapshot, so it must come no earlier than the first statement that takes one anyway.
func (s *Redirection) waitIfRespellingIsDue(r *relay.Pass) {
	server := r.Server
	if !s.misspeltInTransaction {
		return
	}
	if server.AtRest() && server.Status() == wire.TxOpen && r.Text.Facts.Is(sqltext.Plain) {
		r.Waits = true
		s.respellingIsDue = true
	}
}

// AtRest implements Feature. After the reset of a list such as search_path the value is right again, but SHOW would print it with other
// quotes and spaces than the client's startup packet had. The query restores the client's spelling.
func (s *Redirection) AtRest() *relay.OwnQuery {
	l := s.lease
	if !l.InTransaction() {
		clear(s.portals)
		s.respellingIsDue = s.respellingIsDue || s.misspeltInSession
		s.misspeltInSession = false
	}
	if !s.respellingIsDue {
		return nil
	}
	s.misspeltInTransaction = false
	s.respellingIsDue = false
	statements, names := state.Respell(l.Session.StartupSettings, l.InTransaction())
	if !l.InTransaction() {
		statements = slices.Insert(statements, 0, ownsql.ReadCommitted)
		if l.Mode != shared.Session {
			l.NoteEffects(&sqltext.Report{Does: sqltext.Sets, Names: names}, &catalog.Reach{})
		}
	}
	q := l.QueryAfterAnswer(statements...)
	q.Then = relay.FirstError
	return q
}
