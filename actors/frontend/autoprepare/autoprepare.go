// Package autoprepare implements the setting prepare_unnamed.
//
// A request that is one unnamed SELECT outside a transaction runs as a named statement. If the connection has parsed the same text a moment
// ago, the client's Parse is left out, which saves the server that work.
//
// Should the server then refuse the Bind, nothing has run and nothing is lost. The client does not get the error, and its request is sent
// again with a Parse (docs/dev/decisions/0067-unnamed-statements-are-reused.md). There is no such retry after a cancel, a timeout or a
// fatal error.
package autoprepare

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// ParseTracker is the relay.Feature for the setting prepare_unnamed, which turns a client's unnamed statements into named ones. It records
// whether the current request's Parse was given a name, or was left out in favour of a cached statement. It remembers that until the
// server's first answers show whether it has worked.
type ParseTracker struct {
	relay.BaseFeature
	lease     *relay.Lease
	log       *NoEffectLog
	reuseMode prepared.AutoPrepareOutcome
	// bindPosition is the offset in the chunk of the Bind that was given the statement's new name. It is reset to 0 once CheckMessage has
	// recorded that Bind.
	bindPosition int
	// heldAnswers are the answers that are withheld from the client until the outcome of the Bind is clear, such as notices.
	heldAnswers []byte
	// answerBuffer is memory for the result of prependParseComplete.
	answerBuffer [8]conversation.Answer
}

// autoPrepareVetoer is implemented by features that may need a Parse to reach the server unchanged.
type autoPrepareVetoer interface {
	ForbidsAutoPrepare(r *relay.ChunkForwarder, parse request.Message) bool
}

// JoinLease resets p, adds it to the lease's features, and returns it.
func (p *ParseTracker) JoinLease(l *relay.Lease, log *NoEffectLog) *ParseTracker {
	*p = ParseTracker{lease: l, log: log}
	l.AddFeature(p)
	return p
}

// RetriesIfBindFails reports whether the request is sent again if the server refuses its Bind. p may be nil.
func (p *ParseTracker) RetriesIfBindFails() bool {
	return p != nil && p.reuseMode == prepared.ServedFromCache
}

func (p *ParseTracker) stopTracking() {
	p.reuseMode = prepared.SentUnchanged
	p.heldAnswers = nil
}

// AwaitsFirstAnswer reports whether the request's Parse was given a name or left out, and the server has yet to show whether that has
// worked. The server's next answers must then go through FilterFirstAnswers. p may be nil.
func (p *ParseTracker) AwaitsFirstAnswer() bool {
	return p != nil && p.reuseMode != prepared.SentUnchanged
}

// CheckMessage implements relay.Feature. It tries to replace an unnamed Parse at the start of the chunk by a named statement, and then
// records the Bind that follows. It never refuses a message.
func (p *ParseTracker) CheckMessage(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	switch {
	case p.bindPosition > 0 && p.bindPosition == r.ChunkOffset:
		p.bindPosition = 0
		r.SideEffects = catalog.SideEffects{}
		r.MessageIsRecorded = r.Server.NoteSent(wire.MsgBind)
	case !m.IsUnnamedParse():
	case r.ChunkOffset == 0 && mayAutoPrepare(r, m) && p.tryUseNamedStatement(r, m):
		r.MessageIsRecorded = true
	default:
		p.log.warnIfNoEffect(r.Lease)
	}
	return nil
}

// tryUseNamedStatement tries to replace the unnamed Parse m, which begins the chunk, by a named statement. If it returns true, it has
// recorded the Parse, and has put the statement's new name into the Bind that follows.
func (p *ParseTracker) tryUseNamedStatement(r *relay.ChunkForwarder, m request.Message) bool {
	parse, wellFormed := m.AsParse()
	bindMessage, _ := request.FirstMessage(r.Chunk[m.Len():])
	if !wellFormed || !bindMessage.BindsUnnamedToUnnamedPortal() || !isWholeAndShort(bindMessage) {
		return false
	}
	if _, isAll := request.IsExecuteAndSync(r.Chunk[m.Len()+bindMessage.Len():]); !isAll {
		return false
	}
	r.LookUpSideEffects(parse.Text, parse.HasParameterTypes)
	if r.SideEffects.Flags&^catalog.TestsSetting != 0 {
		return false
	}
	statements := r.Backend.Statements()
	statements.SetContext(&r.Stats.Statements, r.Backend.ParseSettingsKey())
	occasion := reuseConditions(r)
	out, name, how := r.Session.PreparedNames.AutoPrepareUnnamed(r.Scratch[:0], statements, parse.Text, r.LastSQL.Facts, &occasion)
	if how == prepared.SentUnchanged {
		return false
	}
	bind, _ := bindMessage.AsBind()
	var replaced int
	r.EditedOutput, replaced = bind.AppendWithStatementName(out, bindMessage, name)
	r.OmitBytes(m.Len() + replaced)
	p.reuseMode = how
	p.bindPosition = m.Len()
	r.NextMessageAwaitsAnswers = how == prepared.ServedFromCache // a later request must not overtake a retry of this one
	return true
}

// maxMessageBytes bounds the Parse and the Bind of a request that is auto-prepared.
const maxMessageBytes = 64 << 10

func isWholeAndShort(m request.Message) bool { return m.IsComplete() && m.BodySize <= maxMessageBytes }

// mayAutoPrepare reports whether the request that begins with the Parse m could be sent a second time without the client noticing.
func mayAutoPrepare(r *relay.ChunkForwarder, m request.Message) bool {
	facts := r.LastSQL.Facts
	isSingleRead := facts.Kind == sqltext.KindSelect && facts.Has(sqltext.SingleDML) && facts.IsSessionNeutral() && r.Server.Idle()
	hasNoState := r.Session.Pins == 0 && r.Session.UninspectedChanges == nil
	fitsJournal := len(r.Chunk) <= r.Route.Failover.MaxBytes && isWholeAndShort(m)
	canBeRepeated := isSingleRead && hasNoState && fitsJournal
	needsChecks := facts.Has(sqltext.SystemMentions) || r.Route.MaxPacketSize > 0
	if !canBeRepeated || needsChecks || r.Session.PreparedNames == nil {
		return false
	}
	for _, feature := range r.Features {
		if other, mayObject := feature.(autoPrepareVetoer); mayObject && other.ForbidsAutoPrepare(r, m) {
			return false
		}
	}
	// During DDL the Bind may wait for a migration's lock, and would then run with the old types of its parameters.
	return r.Route.CatalogWatch.OpenDDLTransactions.Load() == 0
}

// reuseConditions returns the context that must be unchanged for an earlier Parse to be reused in place of the current one.
func reuseConditions(r *relay.ChunkForwarder) prepared.AutoPrepareContext {
	watch := r.Route.CatalogWatch
	path, _ := r.Session.SearchPathAndRole(r.Deps.TrackedParams)
	return prepared.AutoPrepareContext{
		Now:              r.Loop.Now(),
		DDLGeneration:    watch.InvalidationCount() + watch.MinorDDLCount.Load(),
		Settings:         r.Session.Settings,
		SearchPath:       path,
		MaxStatements:    r.MaxPreparedStatements(),
		NeedsCustomPlans: r.CurrentCatalog().NeedsCustomPlans(),
	}
}

// FilterFirstAnswers must see the first answers to an auto-prepared request before any other code does. It returns the answers to pass on,
// which is nil while they are withheld. If mustRetry is true, the caller must send the request again.
func (p *ParseTracker) FilterFirstAnswers(answers conversation.Answers, seen *backend.AnswerSummary) (_ conversation.Answers, mustRetry bool) {
	l := p.lease
	switch {
	case len(answers) == 0:
		return nil, false
	case p.reuseMode == prepared.SentAsNamed:
		p.stopTracking()
		if answers[0].Type == wire.MsgNoticeResponse { // later clients would miss this notice if their Parse were left out
			prepared.ForceReparseOfLastUsed(l.Backend.Statements())
		}
		return answers, false
	case p.heldAnswers == nil && answers[0].Type == wire.MsgBindComplete:
		return p.prependParseComplete(answers), false
	}
	p.heldAnswers = answers.AppendTo(p.heldAnswers)
	held := p.heldAnswers
	isBound, e := outcomeOfBind(held)
	switch {
	case isBound:
		return p.prependParseComplete(conversation.SplitMessages(nil, held)), false
	case e != nil && isCancelTimeoutOrFatal(e):
		p.stopTracking()
		l.Session.DropUnnamedStatement() // the client's Parse would have waited, and failed in the same way
		return conversation.SplitMessages(nil, held), false
	case e == nil || seen.ReadyCount == 0:
		return nil, false
	}
	prepared.ForceReparseOfLastUsed(l.Backend.Statements())
	p.stopTracking()
	if l.Journal.Cancelled() {
		l.Session.DropUnnamedStatement()
		seen.HasError = true // The error may have come with an earlier call.
		cancelled := append(wire.AppendError(nil, pgerr.Canceled()), relay.AsynchronousMessages(held)...)
		return conversation.SplitMessages(nil, append(cancelled, relay.ReadyForQueryIdle...)), false
	}
	l.Conn.Write(relay.AsynchronousMessages(held))
	l.UpdateSessionFromAnswers(seen)
	return nil, true
}

// prependParseComplete returns the answers to a successful Bind, preceded by a ParseComplete for the Parse that was left out.
func (p *ParseTracker) prependParseComplete(answers conversation.Answers) conversation.Answers {
	p.stopTracking()
	p.answerBuffer[0] = conversation.NewAnswer(client.ParseCompleteMessage)
	return append(p.answerBuffer[:1], answers...)
}

// outcomeOfBind finds the answer to a Bind, which notices may precede. It returns false and nil if that answer has not arrived.
func outcomeOfBind(answers []byte) (isBound bool, e *pgerr.Error) {
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgErrorResponse:
			return false, wire.ParseError(m.Body)
		case wire.MsgBindComplete:
			return true, nil
		}
	}
	return false, nil
}

// isCancelTimeoutOrFatal reports whether an error ends a wait or the session. Such an error does not mean that the cached statement is out
// of date, and a retry would only wait again.
func isCancelTimeoutOrFatal(e *pgerr.Error) bool {
	return e.Severity != pgerr.SeverityError || e.Code == pgerr.QueryCanceled || e.Code == pgerr.LockNotAvailable
}
