// Package reset makes RESET and DISCARD ALL lead back to the settings of a client's startup packet, as they do in PostgreSQL.
//
// A shared connection has logged in with other settings, so there they would lead to the wrong values. This package therefore adds SET
// statements after such a statement: to the text of a Query, or as further messages after an Execute. They are relayed as if the client
// had sent them, and hiding.go keeps their answers from the client. Package state finds the statements and writes the SQL.
//
// SET cannot spell every list, such as a search_path, exactly as a startup packet does. Then a query of Fencepost's own respells the
// value as soon as that can do no harm.
package reset

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/state"
)

// Redirection is what a client needs for that. It lasts from the first such text for as long as it IsNeeded.
type Redirection struct {
	relay.NoFeature
	lease *relay.Lease

	// statements and portals are those of the client that reset something, by their names.
	statements, portals map[string]*state.Return
	// undo is what statements was before a Parse or Close that is not answered yet, and undoBatch is the batch of that message.
	undo      map[string]*state.Return
	undoBatch uint32

	// nextIsRewritten says that the next message comes from this package, and must not be rewritten again.
	nextIsRewritten bool
	// awaitsQuiet says that the next message waits until the server has answered everything.
	awaitsQuiet bool
	hiding

	// misspeltInSession and misspeltInTransaction say where a list still has SET's spelling. respellingIsDue says that the query for it
	// is sent next.
	misspeltInSession, misspeltInTransaction, respellingIsDue bool
}

// New is called at the first such text, on this lease.
func New(l *relay.Lease) *Redirection {
	s := &Redirection{statements: map[string]*state.Return{}, portals: map[string]*state.Return{}}
	s.Join(l)
	return s
}

// Join is called at the beginning of each later lease.
func (s *Redirection) Join(l *relay.Lease) {
	s.lease = l
	l.Join(s)
}

// End implements Feature.
func (s *Redirection) End() { s.lease = nil }

// IsNeeded reports whether the client has prepared such a statement, or something is due for one that has run.
func (s *Redirection) IsNeeded() bool {
	return len(s.statements) > 0 || s.misspeltInSession || s.IsBusy()
}

// TakeBack forgets the unanswered messages, which go back into the stash.
func (s *Redirection) TakeBack() {
	if s.undo != nil {
		s.statements = s.undo
	}
	clear(s.portals)
	*s = Redirection{lease: s.lease, statements: s.statements, portals: s.portals}
}

// Forget takes a statement that was closed or replaced without a server. s may be nil.
func (s *Redirection) Forget(name []byte) {
	if s != nil {
		delete(s.statements, string(name))
	}
}

// ForgetRoleOIDs is for a client that moves to another cluster. It must be called while its startup settings still have the OID.
func (s *Redirection) ForgetRoleOIDs() {
	for _, back := range s.statements {
		back.ForgetRoleOID(s.lease.Session.StartupSettings)
	}
}

// ObjectsToReuse keeps package reuse from leaving a Parse out, because Check must see each.
func (*Redirection) ObjectsToReuse(*relay.Pass, request.Message) bool { return true }

// Check implements Feature.
func (s *Redirection) Check(r *relay.Pass, m request.Message) *pgerr.Error {
	s.redirect(r, m)
	r.HasAdditions = s.IsBusy()
	return nil
}

// owesAnswers reports whether the server will send more without being sent anything.
func owesAnswers(b *backend.Backend) bool {
	server := b.Conversation()
	if server.HasLostTrack() || server.CopyingIn() {
		return false
	}
	return server.Outstanding() > 0 || !b.AtBoundary()
}

// IsBusy reports whether something of Fencepost's is among the unanswered messages, or is due. s may be nil.
func (s *Redirection) IsBusy() bool {
	return s != nil && (s.respellingIsDue || s.followsAnswers())
}

func (s *Redirection) followsAnswers() bool { return s.undo != nil || s.hides() }

// BlocksClient implements Feature.
func (s *Redirection) BlocksClient(bool) bool {
	return s.respellingIsDue || s.awaitsQuiet && owesAnswers(s.lease.Backend)
}

// Answered implements Feature.
func (s *Redirection) Answered(answers conversation.Answers, _ backend.Seen) conversation.Answers {
	if !s.followsAnswers() {
		return answers
	}
	return s.filter(answers, func(failed bool) {
		if failed && s.undo != nil {
			s.statements = s.undo
		}
		s.undo = nil
	})
}
