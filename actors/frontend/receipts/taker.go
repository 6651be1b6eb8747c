// Package receipts is the session's part of resolve_commits. A writing transaction may commit only when Fencepost has its receipt (package
// outcome). The feature shows the client's messages to an outcome.Follower, and begins the exchanges that this asks for. lost.go uses the
// receipt after a loss.
package receipts

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/outcome"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/seldom"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Taker is the part of a lease that is there only with resolve_commits.
type Taker struct {
	relay.NoFeature
	*relay.Lease
	follower outcome.Follower
	// warnings is the event loop's line about connections that give no receipts.
	warnings *seldom.Line
	// catalog is the trusted one that has judged the statements of the lease. hadOtherCatalogs says that it was not the only one.
	catalog          *catalog.Catalog
	hadOtherCatalogs bool
	// awaitsExchange is set from the beginning of an exchange until the follower has its result.
	awaitsExchange bool
	// syncIsTaken is set if the client's next message is a Sync that the present exchange has sent, or will send.
	syncIsTaken bool
	// isInRequest is set from a request's first message until its last.
	isInRequest bool
	// hasOnlyClosed is set while the present request has had nothing but Close messages.
	hasOnlyClosed bool
	// awaitsReader is set from the moment when a write waits for the client to read its earlier answers until the next pass.
	awaitsReader bool
	// isSecondRun is set while the present request is one that has lost a connection before.
	isSecondRun bool
}

// Join puts the feature in force, in this memory.
func (t *Taker) Join(l *relay.Lease, warnings *seldom.Line) *Taker {
	t.follower.Reset()
	*t = Taker{Lease: l, follower: t.follower, warnings: warnings}
	l.Join(t)
	if l.Mode == shared.Session {
		l.SessionStatements() // Every Parse matters here, also the first.
	}
	return t
}

// End implements Feature. The catalog would otherwise stay in memory after it was replaced.
func (t *Taker) End() { t.catalog = nil }

// Memory is the size of the buffers that a later join would use again.
func (t *Taker) Memory() int { return t.follower.Memory() }

// NoteDeferredBegin notes a BEGIN that is not among the client's messages.
func (t *Taker) NoteDeferredBegin() {
	t.follower.Query(outcome.Statement{Class: outcome.Begin}, nil)
}

// BeginPass implements Feature.
func (t *Taker) BeginPass(r *relay.Pass) {
	if !t.CountsForClient() {
		return
	}
	t.noteExchange()
	t.awaitsReader = false
	if t.Server.AtRest() {
		t.follower.BeginRequest(t.Server.Status())
		t.isInRequest = false
		t.isSecondRun = r.IsSecondRun
		if t.Backend.AvoidsReceipts() {
			t.follower.LoseTrack()
		}
		return
	}
	// asyncpg has a statement described before it binds it in the same batch. What follows can run elsewhere like a request of its own.
	sent, isKept := t.Journal.Request()
	hasAllAnswers := t.Server.Answered() && !t.Server.Skipping() && t.Backend.AtBoundary()
	hasOnlyPrepared := isKept && !t.InTransaction() && t.Journal.AnswerHasBegun()
	if hasAllAnswers && hasOnlyPrepared && request.OnlyPrepares(sent) {
		t.Journal.Begin(&t.Route.Failover, false, t.Session.Changes != nil)
	}
}

// Check implements Feature.
func (t *Taker) Check(r *relay.Pass, m request.Message) *pgerr.Error {
	if t.CountsForClient() {
		t.waitIfNeeded(r, m)
	}
	return nil
}

// BlocksClient implements Feature. The client's next request is a write that waits until the client has read its earlier answers.
func (t *Taker) BlocksClient(bool) bool { return t.awaitsReader && t.Conn.Queued() > 0 }

// ObjectsToReuse keeps package reuse from leaving out the Parse of a statement that may need a receipt.
func (t *Taker) ObjectsToReuse(r *relay.Pass, parse request.Message) bool {
	return t.CountsForClient() && t.describeText(r, parse, catalog.Reach{}).Class != outcome.Read
}

// noteExchange gives the follower what the last exchange has brought so far.
func (t *Taker) noteExchange() {
	if t.awaitsExchange {
		t.follower.Exchanged(t.Backend.Exchange())
		t.awaitsExchange = t.Backend.IsExchanging()
	}
}

// waitIfNeeded makes the present message wait if an exchange is under way, or if it could not have one otherwise.
func (t *Taker) waitIfNeeded(r *relay.Pass, m request.Message) {
	server := t.Server
	mustBeWhole := m.Type == wire.MsgExecute || r.Mode == shared.Session && m.HasText() && !m.IsLong()
	switch {
	case m.Type == wire.MsgTerminate, m.Type == wire.MsgFlush, t.syncIsTaken:
	case r.Backend.IsExchanging():
		r.WaitForAnswers()
	case server.HasLostTrack(), server.CopyingIn(), client.IsIgnoredWhenIdle(m.Type):
	case mustBeWhole && !m.IsWhole():
		r.Waits = true
	case !t.isInRequest && server.OwesReady() && t.nextRequestWantsRest(r):
		r.WaitForAnswers()
	case !t.isInRequest && t.firstWriteMustWait() && t.nextRequestWantsRest(r):
		r.Waits = true
		t.awaitsReader = true
	case m.Type == wire.MsgQuery && t.hasOnlyClosed && !server.Answered() && t.nextRequestWantsRest(r):
		r.FlushAndWait() // The exchange for a Query must get no answers to other messages.
	case m.Type == wire.MsgExecute && t.follower.IsCommit(m.Portal()):
		if t.follower.CommitWantsAnswers() && server.IsOpen(wire.MsgExecute) {
			r.FlushAndWait()
		}
	}
}

// firstWriteMustWait reports whether a transaction must not begin to write, because the client has not read its earlier answers. The rest
// of the transaction would wait for that with the write's locks. A server that cannot send does not begin the next request either.
func (t *Taker) firstWriteMustWait() bool {
	isFirstOfLease := t.Backend.HasPrelude() || t.isSecondRun
	return t.Conn.Queued() > 0 && !t.follower.MayHaveWritten() && !isFirstOfLease
}

// maxQueuedForCommit bounds the answers that wait for a slow client while the server is still read.
const maxQueuedForCommit = 256 << 10

// ReadsOnForCommit reports whether the server is read although the client has not taken its last answers. The commit of a write waits for
// the server's answers, so a pause would leave that write uncommitted.
func (t *Taker) ReadsOnForCommit() bool {
	return t.follower.MayHaveWritten() && t.Conn.Queued() < maxQueuedForCommit
}

// nextRequestWantsRest reads ahead in a pipeline.
func (t *Taker) nextRequestWantsRest(r *relay.Pass) bool {
	next := r.ReadRequest(r.Rest())
	if !next.IsComplete() {
		return true
	}
	code := t.codeOf(next.Reach(r.Knowledge().Catalog))
	for i := range next.Statements {
		s := &next.Statements[i]
		statement := outcome.Describe(sqltext.ReadChanges(r.Reader.StatementText(s), s.Facts), s.Facts, code)
		if r.Mode == shared.Session && s.Text == nil {
			statement = t.SessionStatements().Find(s.Name).Outcome
		}
		if t.follower.WantsRest(statement) {
			return true
		}
	}
	return false
}
