// Package receipts is the session's part of resolve_commits. The commit of a writing transaction normally waits until Fencepost has its
// receipt, which is its transaction ID and a WAL position (package commitoutcome). The messages that take a receipt are called an exchange.
// A Collector shows the client's messages to a commitoutcome.TxnTracker, and begins the exchanges that the tracker asks for. lostcommit.go
// uses the receipt after the connection is lost.
package receipts

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/loglimit"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Collector is the relay.Feature that takes receipts. A lease has one only with resolve_commits.
type Collector struct {
	relay.BaseFeature
	*relay.Lease
	tracker commitoutcome.TxnTracker
	// warnings limits the event loop's log warnings about connections that give no receipts.
	warnings *loglimit.Limiter
	// catalog is the trusted catalog by which the lease's statements were classified. hadOtherCatalogs is true if earlier statements of the
	// lease were classified by another catalog.
	catalog          *catalog.Catalog
	hadOtherCatalogs bool
	// awaitsExchange is set from the beginning of an exchange until the TxnTracker has been given its result.
	awaitsExchange bool
	// exchangeSendsSync is set if the client's next message is a Sync that the present exchange has sent, or will send.
	exchangeSendsSync bool
	// isInRequest is set from a request's first message until its last.
	isInRequest bool
	// hasOnlyClosed is set while the present request has had nothing but Close messages.
	hasOnlyClosed bool
	// awaitsSlowClient is set when a write must wait for the client to read its earlier answers. The next BeginChunk clears it.
	awaitsSlowClient bool
	// isSecondRun is set while the present request is being sent again after the loss of a connection.
	isSecondRun bool
}

// JoinLease resets t, adds it to the features of l, and returns it.
func (t *Collector) JoinLease(l *relay.Lease, warnings *loglimit.Limiter) *Collector {
	t.tracker.Reset()
	*t = Collector{Lease: l, tracker: t.tracker, warnings: warnings}
	l.AddFeature(t)
	if l.Mode == shared.SessionMode {
		l.SessionModeStatements() // This creates the table of prepared statements now, because even the first Parse matters here.
	}
	return t
}

// OnLeaseEnd implements relay.Feature. It drops the reference to the catalog, which would otherwise stay in memory after it was replaced.
func (t *Collector) OnLeaseEnd() { t.catalog = nil }

// MemorySize returns the size of the buffers that t keeps for its next lease, in bytes.
func (t *Collector) MemorySize() int { return t.tracker.RetainedBytes() }

// NoteDeferredBegin notes a BEGIN that Fencepost has answered itself earlier, and now sends in front of the client's messages.
func (t *Collector) NoteDeferredBegin() {
	t.tracker.OnQuery(commitoutcome.Statement{Class: commitoutcome.ClassBegin}, nil)
}

// BeginChunk implements relay.Feature. It brings the transaction's tracker up to date before more of the client's bytes are relayed, and
// notes whether they begin a new request.
func (t *Collector) BeginChunk(r *relay.ChunkForwarder) {
	if !t.IsOutsideReplay() {
		return
	}
	t.noteExchange()
	t.awaitsSlowClient = false
	if t.Server.IsBetweenRequests() {
		t.tracker.BeginRequest(t.Server.TxStatus())
		t.isInRequest = false
		t.isSecondRun = r.IsRetryAfterLoss
		if t.Backend.Receipts.IsPausedAfterFailure(t.Now()) {
			t.tracker.MarkStateUnknown()
		}
		return
	}
	// asyncpg has a statement described before it binds the statement in the same batch. The messages after that Describe can run on
	// another connection, like a request of their own.
	sent, isKept := t.Journal.CurrentRequest()
	hasAllAnswers := t.Server.AllAnswered() && !t.Server.SkipsUntilSync() && t.Backend.AtBoundary()
	hasOnlyPrepared := isKept && !t.InTransaction() && t.Journal.AnswerHasBegun()
	if hasAllAnswers && hasOnlyPrepared && request.OnlyPrepares(sent) {
		t.Journal.BeginRequest(&t.Route.Failover, false, t.Session.UninspectedChanges != nil)
	}
}

// CheckMessage implements relay.Feature. It makes m wait if the taking of a receipt requires that, and never returns an error.
func (t *Collector) CheckMessage(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	if t.IsOutsideReplay() {
		t.waitIfNeeded(r, m)
	}
	return nil
}

// BlocksClientInput implements relay.Feature. It is true while the client's next request is a write that must wait until the client has
// read its earlier answers. It is also true while the guard is unanswered, because an exchange would take the guard's answers for its own.
func (t *Collector) BlocksClientInput(bool) bool {
	return t.awaitsSlowClient && t.Conn.Queued() > 0 || t.Server.AwaitsTrailer()
}

// ForbidsAutoPrepare reports whether the statement in parse may need a receipt. Package autoprepare must then not leave out that Parse.
func (t *Collector) ForbidsAutoPrepare(r *relay.ChunkForwarder, parse request.Message) bool {
	return t.IsOutsideReplay() && t.classifyStatement(r, parse, catalog.SideEffects{}).Class != commitoutcome.ClassRead
}

// noteExchange gives the TxnTracker the results so far of the last exchange, which is the group of messages that takes a receipt.
func (t *Collector) noteExchange() {
	if t.awaitsExchange {
		t.tracker.OnExchangeEnd(t.Backend.Receipts.Exchange())
		t.awaitsExchange = t.Backend.Receipts.IsUnderWay()
	}
}

// waitIfNeeded makes the client's message m wait while an exchange (the messages that take a receipt) is in progress. A Terminate, a Flush
// and the exchange's own Sync do not wait. m also waits if it may need an exchange that cannot begin yet.
func (t *Collector) waitIfNeeded(r *relay.ChunkForwarder, m request.Message) {
	server := t.Server
	mustBeWhole := m.Type == wire.MsgExecute || r.Mode == shared.SessionMode && m.HasSQL() && !m.IsTooLongToAnalyse()
	switch {
	case m.Type == wire.MsgTerminate, m.Type == wire.MsgFlush, t.exchangeSendsSync:
	case r.Backend.Receipts.IsUnderWay():
		r.WaitForAnswers()
	case server.CannotMatchAnswers(), server.CopyingIn(), client.IsIgnoredWhenIdle(m.Type):
	case mustBeWhole && !m.IsComplete():
		r.IsStopped = true
	case !t.isInRequest && server.OwesReadyForQuery() && t.nextRequestNeedsIdleServer(r):
		r.WaitForAnswers()
	case !t.isInRequest && t.firstWriteMustWait() && t.nextRequestNeedsIdleServer(r):
		r.IsStopped = true
		t.awaitsSlowClient = true
	case m.Type == wire.MsgQuery && t.hasOnlyClosed && !server.AllAnswered() && t.nextRequestNeedsIdleServer(r):
		r.FlushAndWait() // The exchange for a Query must get no answers to other messages.
	case m.Type == wire.MsgExecute && t.tracker.IsCommitPortal(m.ExecutePortalName()):
		if t.tracker.CommitShouldAwaitAnswers() && server.HasPending(wire.MsgExecute) {
			r.FlushAndWait()
		}
	}
}

// firstWriteMustWait reports whether a transaction must not begin to write, because the client has not read its earlier answers. Otherwise
// the rest of the transaction would wait for the client while it holds the write's locks. PostgreSQL likewise does not begin the next
// request while it cannot send. A request that follows a prelude, or is being sent again after a loss, does not wait.
func (t *Collector) firstWriteMustWait() bool {
	isFirstOfLease := t.Backend.HasPrelude() || t.isSecondRun
	return t.Conn.Queued() > 0 && !t.tracker.MayHaveWritten() && !isFirstOfLease
}

// maxQueuedForCommit limits how many bytes of answers may wait for a slow client while the server is still being read.
const maxQueuedForCommit = 256 << 10

// MustKeepReadingServer reports whether the server must be read although the client has not taken its last answers. The commit of a write
// waits for the server's answers, so a pause would leave the write uncommitted. It is false once maxQueuedForCommit bytes wait for the
// client.
func (t *Collector) MustKeepReadingServer() bool {
	return t.tracker.MayHaveWritten() && t.Conn.Queued() < maxQueuedForCommit
}

// nextRequestNeedsIdleServer reports whether the next request of a pipeline must wait until the earlier requests are answered. It is also
// true if that request has not arrived completely.
func (t *Collector) nextRequestNeedsIdleServer(r *relay.ChunkForwarder) bool {
	next := r.AnalyseRequest(r.RestOfChunk())
	if !next.IsComplete() {
		return true
	}
	code := t.codeInfoFor(next.IndirectSideEffects(r.CurrentCatalog().Catalog))
	for i := range next.Statements {
		s := &next.Statements[i]
		statement := commitoutcome.ClassifyStatement(sqltext.AnalyzeWrites(r.Reader.StatementText(s), s.Facts), s.Facts, code)
		if r.Mode == shared.SessionMode && s.Text == nil {
			statement = t.SessionModeStatements().Find(s.Name).Outcome
		}
		if t.tracker.ShouldAwaitEarlierRequests(statement) {
			return true
		}
	}
	return false
}
