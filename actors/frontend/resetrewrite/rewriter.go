// Package resetrewrite makes RESET and DISCARD ALL restore the settings of a client's startup packet, as they do in PostgreSQL.
//
// A shared connection has logged in with other settings, so on that connection these commands would restore the wrong values. This package
// therefore adds SET statements after each reset: to the text of a Query, or as further messages after an Execute. The additions are
// relayed as if the client had sent them, and answerfilter.go hides their answers from the client. Package state finds the resets and
// writes the SQL.
//
// SET cannot spell every list, such as a search_path, exactly as a startup packet does. An internal query then restores the client's
// spelling as soon as that can do no harm.
package resetrewrite

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/state"
)

// Rewriter adds SET statements after one client's RESET and DISCARD ALL, so that they restore the settings of its startup packet. It is a
// feature of the client's leases. It is created when the client first sends SQL that may reset such a setting, and is kept for as long as
// MustOutliveLease reports true.
type Rewriter struct {
	relay.BaseFeature
	lease *relay.Lease

	// statements and portals map the names of the client's statements and portals that reset a setting to their rewrites.
	statements, portals map[string]*state.ResetRewrite
	// statementsBefore is the value of statements before a Parse or Close that is still unanswered, or nil. changedInBatch is the batch of
	// that message.
	statementsBefore map[string]*state.ResetRewrite
	changedInBatch   uint32

	// nextIsRewritten says that the next message comes from this package, and must not be rewritten again.
	nextIsRewritten bool
	// awaitsAllAnswers says that the next message waits until the server has answered everything.
	awaitsAllAnswers bool
	answerFilter

	// listFormatDiffersInSession and listFormatDiffersInTx say that a list setting still has SET's spelling instead of the client's, in the
	// session and in the transaction. formatFixIsDue says that the query that restores the client's spelling is sent next.
	listFormatDiffersInSession, listFormatDiffersInTx, formatFixIsDue bool
}

// New returns a Rewriter that has joined the lease l. It is called when the client first sends SQL that may reset a setting of its startup
// packet.
func New(l *relay.Lease) *Rewriter {
	s := &Rewriter{statements: map[string]*state.ResetRewrite{}, portals: map[string]*state.ResetRewrite{}}
	s.JoinLease(l)
	return s
}

// JoinLease adds the Rewriter to a lease. It must be called at the beginning of each of the client's later leases.
func (s *Rewriter) JoinLease(l *relay.Lease) {
	s.lease = l
	l.AddFeature(s)
}

// OnLeaseEnd implements relay.Feature.
func (s *Rewriter) OnLeaseEnd() { s.lease = nil }

// MustOutliveLease reports whether the client has a prepared statement that resets a setting, or whether work remains for a reset that has run.
func (s *Rewriter) MustOutliveLease() bool {
	return len(s.statements) > 0 || s.listFormatDiffersInSession || s.HasPendingRewrite()
}

// ForgetUnansweredMessages drops the state for the unanswered messages. It is called when those messages go back into the client's stash.
func (s *Rewriter) ForgetUnansweredMessages() {
	if s.statementsBefore != nil {
		s.statements = s.statementsBefore
	}
	clear(s.portals)
	*s = Rewriter{lease: s.lease, statements: s.statements, portals: s.portals}
}

// ForgetStatement forgets a statement that was closed or replaced without a server connection. s may be nil.
func (s *Rewriter) ForgetStatement(name []byte) {
	if s != nil {
		delete(s.statements, string(name))
	}
}

// SetRoleByNameInRewrites makes the SET statements that follow a prepared reset name the client's role by its name instead of its OID. It is for a
// client that moves to another cluster, and must be called while the client's startup settings still have the OID.
func (s *Rewriter) SetRoleByNameInRewrites() {
	for _, back := range s.statements {
		back.ForgetRoleOID(s.lease.Session.StartupSettings)
	}
}

// ForbidsAutoPrepare keeps package autoprepare from omitting a Parse, because CheckMessage must see every Parse.
func (*Rewriter) ForbidsAutoPrepare(*relay.ChunkForwarder, request.Message) bool { return true }

// CheckMessage implements relay.Feature.
func (s *Rewriter) CheckMessage(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	s.rewriteOrDelay(r, m)
	r.HasInjectedMessages = s.HasPendingRewrite()
	return nil
}

// serverOwesAnswers reports whether there are answers to wait for. There are none during a COPY FROM STDIN, in which the server waits for
// the client, or if the answers cannot be matched to their messages.
func serverOwesAnswers(b *backend.Backend) bool {
	server := b.Conversation()
	if server.CannotMatchAnswers() || server.CopyingIn() {
		return false
	}
	return server.PendingCount() > 0 || !b.AtBoundary()
}

// HasPendingRewrite reports whether a message that the Rewriter has added or tracks is still unanswered. It is also true if the query is
// due that restores the client's spelling of a list setting, such as search_path. s may be nil.
func (s *Rewriter) HasPendingRewrite() bool {
	return s != nil && (s.formatFixIsDue || s.mustWatchAnswers())
}

func (s *Rewriter) mustWatchAnswers() bool { return s.statementsBefore != nil || s.hasAnswersToHide() }

// BlocksClientInput implements relay.Feature.
func (s *Rewriter) BlocksClientInput(bool) bool {
	return s.formatFixIsDue || s.awaitsAllAnswers && serverOwesAnswers(s.lease.Backend)
}

// FilterAnswers implements relay.Feature.
func (s *Rewriter) FilterAnswers(answers conversation.Answers, _ backend.AnswerSummary) conversation.Answers {
	if !s.mustWatchAnswers() {
		return answers
	}
	return s.filterAnswers(answers, func(failed bool) {
		if failed && s.statementsBefore != nil {
			s.statements = s.statementsBefore
		}
		s.statementsBefore = nil
	})
}
