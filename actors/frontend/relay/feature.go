package relay

import (
	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// Feature is a part of a session that only some leases need. It is called from Lease.AddFeature until the end of the lease, and a lease
// without features pays nothing for them. A feature embeds BaseFeature, and defines the methods that it needs.
type Feature interface {
	// BeginChunk is called before a chunk is forwarded, if the chunk begins at a message boundary.
	BeginChunk(r *ChunkForwarder)
	// CheckMessage is called for each message before it is edited or recorded. It may make the message wait, refuse it, or replace it, and
	// later features are then not asked. An error ends the session. For a message that has waited, CheckMessage is called again.
	CheckMessage(r *ChunkForwarder, m request.Message) *pgerr.Error
	// BeforeSend is called for each message that goes to the server, just before the conversation records it.
	BeforeSend(r *ChunkForwarder, m request.Message)
	// FilterAnswers is called with the server's answers, and returns the answers that go on to the client. It may change the slice.
	FilterAnswers(answers conversation.Answers, seen backend.AnswerSummary) conversation.Answers
	// BlocksClientInput reports whether the client's next bytes must wait. atBoundary says that they begin a message.
	BlocksClientInput(atBoundary bool) bool

	// QueryWhenAllAnswered is called whenever the server has answered all of the client's requests, even inside a transaction. If it
	// returns a query, the session runs the query and then calls QueryWhenAllAnswered again.
	QueryWhenAllAnswered() *InternalQuery
	// QueryAfterTransaction is like QueryWhenAllAnswered, but is called at the end of a transaction in transaction and statement mode, when
	// the session's state is known. It may be called several times for one transaction, and a lease may span many transactions. A feature
	// should therefore record in FilterAnswers that its query is due, and record here that it has run. Lease.NewQueryBetweenRequests builds
	// a suitable query.
	QueryAfterTransaction() *InternalQuery
	// OnLeaseEnd is called when the lease ends.
	OnLeaseEnd()
}

// AddFeature activates a feature for the rest of the lease.
func (l *Lease) AddFeature(feature Feature) { l.Features = append(l.Features, feature) }

// FeatureActivator is called for statements that may need a Feature which the lease does not have yet, so that it can add the feature. It
// is also told of reads for which no standby was considered, so that it can count them.
type FeatureActivator interface {
	// OnPossibleSettingReset is called before the features see a text that may reset a setting of the client's startup packet.
	OnPossibleSettingReset()
	// OnLocalResponderNeeded is called before the features see a text for which MaySignalServerProcess is true.
	OnLocalResponderNeeded()
	// OnSequenceUse is called for each statement that may use a sequence.
	OnSequenceUse(use SequenceUse)
	// OnStandbyNotConsidered is called for a Query or Bind while Lease.UnroutedReadReason is set.
	OnStandbyNotConsidered(m request.Message, facts sqltext.Facts)
}

// BaseFeature is a Feature that does nothing.
type BaseFeature struct{}

// BeginChunk implements Feature.
func (BaseFeature) BeginChunk(*ChunkForwarder) {}

// CheckMessage implements Feature.
func (BaseFeature) CheckMessage(*ChunkForwarder, request.Message) *pgerr.Error { return nil }

// BeforeSend implements Feature.
func (BaseFeature) BeforeSend(*ChunkForwarder, request.Message) {}

// FilterAnswers implements Feature.
func (BaseFeature) FilterAnswers(answers conversation.Answers, _ backend.AnswerSummary) conversation.Answers {
	return answers
}

// BlocksClientInput implements Feature.
func (BaseFeature) BlocksClientInput(bool) bool { return false }

// QueryWhenAllAnswered implements Feature.
func (BaseFeature) QueryWhenAllAnswered() *InternalQuery { return nil }

// QueryAfterTransaction implements Feature.
func (BaseFeature) QueryAfterTransaction() *InternalQuery { return nil }

// OnLeaseEnd implements Feature.
func (BaseFeature) OnLeaseEnd() {}
