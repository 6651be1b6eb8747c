package relay

import (
	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// Feature is a part of a session that only some leases need. It takes part from its Join to the end of the lease, and a lease without
// features pays nothing for them. A feature embeds NoFeature, and defines the methods that it needs.
type Feature interface {
	// BeginPass is called before a pass that begins with a message.
	BeginPass(r *Pass)
	// Check sees a message before anything is done with it. It may make the message wait, refuse it, or replace it. An error ends the session.
	// A message that has waited is shown again.
	Check(r *Pass, m request.Message) *pgerr.Error
	// Sends sees a message that goes to the server, just before the conversation notes it.
	Sends(r *Pass, m request.Message)
	// Answered sees the answers on their way to the client, and returns those that go on. It may change the slice.
	Answered(answers conversation.Answers, seen backend.Seen) conversation.Answers
	// BlocksClient reports whether the client's next bytes must wait. atBoundary says that they begin a message.
	BlocksClient(atBoundary bool) bool

	// AtRest is called whenever the server has answered all of the client's requests, also inside a transaction. If it returns a query,
	// the session runs that, and calls it again afterwards.
	AtRest() *OwnQuery
	// AfterTransaction is the same for the end of a transaction in transaction and statement mode, when the session's state is known.
	// It may be called several times for one transaction, and a lease may span many. So a feature notes in Answered that its query is
	// due, and here that it has run. Lease.QueryAfterAnswer makes such a query.
	AfterTransaction() *OwnQuery
	// End is called when the lease ends.
	End()
}

// Join puts a feature in force for the rest of the lease.
func (l *Lease) Join(feature Feature) { l.Features = append(l.Features, feature) }

// Recruiter is told of the statements that may need a feature which has not joined yet.
type Recruiter interface {
	// MayReset is called before the features see a text that may reset a setting of the client's startup packet.
	MayReset()
	// MayRespond is called before the features see a text that NeedsResponder.
	MayRespond()
	// UsesSequence is called for each statement that may use a sequence.
	UsesSequence(use SequenceUse)
	// SendsUnplanned is called for a Query or Bind while Lease.WhyUnplanned is set.
	SendsUnplanned(m request.Message, facts sqltext.Facts)
}

// NoFeature is a Feature that does nothing.
type NoFeature struct{}

// BeginPass implements Feature.
func (NoFeature) BeginPass(*Pass) {}

// Check implements Feature.
func (NoFeature) Check(*Pass, request.Message) *pgerr.Error { return nil }

// Sends implements Feature.
func (NoFeature) Sends(*Pass, request.Message) {}

// Answered implements Feature.
func (NoFeature) Answered(answers conversation.Answers, _ backend.Seen) conversation.Answers {
	return answers
}

// BlocksClient implements Feature.
func (NoFeature) BlocksClient(bool) bool { return false }

// AtRest implements Feature.
func (NoFeature) AtRest() *OwnQuery { return nil }

// AfterTransaction implements Feature.
func (NoFeature) AfterTransaction() *OwnQuery { return nil }

// End implements Feature.
func (NoFeature) End() {}
