package frontend

import (
	"fencepost/internal/catalog"
	"fencepost/internal/outcome"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// With resolve_commits, a writing transaction may commit only when Fencepost has its receipt (package outcome). This file shows the
// client's messages to an outcome.Follower, and begins the exchanges that this asks for. resolve.go uses the receipt after a loss.

// receiptTaker is the part of a lease that is there only with resolve_commits.
type receiptTaker struct {
	outcome.Follower
	// statements are the client's in session mode.
	statements outcome.SessionStatements
	// catalog is the trusted one that has judged the statements of the lease. hadOtherCatalogs says that it was not the only one.
	catalog          *catalog.Catalog
	hadOtherCatalogs bool
	// awaitsExchange is set from the beginning of an exchange until the follower has its result.
	awaitsExchange bool
	// syncIsTaken is set if the client's next message is a Sync that the present exchange has sent, or will send.
	syncIsTaken bool
	// isInRequest is set from a request's first message until its last.
	isInRequest bool
	// awaitsReader is set from the moment when a write waits for the client to read its earlier answers until the next pass.
	awaitsReader bool
	// isSecondRun is set while the present request is one that has lost a connection before.
	isSecondRun bool
}

// takesReceipts reports whether the messages that are relayed now go to the follower. Those of a replayed read do not.
func (l *lease) takesReceipts() bool {
	return l.receipts != nil && !l.replay.inOwnTransaction && !l.replay.isRepeating
}

// noteExchange gives the follower what the last exchange has brought so far.
func (l *lease) noteExchange() {
	if l.receipts.awaitsExchange {
		l.receipts.Exchanged(l.backend.Exchange())
		l.receipts.awaitsExchange = l.backend.IsExchanging()
	}
}

// followRequest is called before a pass that begins with a message.
func (f *Frontend) followRequest() {
	l := f.lease
	tracker := l.backend.Conversation()
	l.noteExchange()
	l.receipts.awaitsReader = false
	if tracker.AtRest() {
		l.receipts.BeginRequest(tracker.Status())
		l.receipts.isInRequest = false
		l.receipts.isSecondRun = f.loss != nil
		if l.backend.AvoidsReceipts() {
			l.receipts.LoseTrack()
		}
		return
	}
	// asyncpg has a statement described before it binds it in the same batch. What follows can run elsewhere like a request of its own.
	sent, isKept := l.journal.Request()
	hasAllAnswers := tracker.Answered() && !tracker.Skipping() && !f.midAnswer
	hasOnlyPrepared := isKept && !l.inTransaction() && l.journal.AnswerHasBegun()
	if hasAllAnswers && hasOnlyPrepared && request.OnlyPrepares(sent) {
		l.journal.Begin(&f.route.Failover, false, f.session.changes != nil)
	}
}

// waitForReceipts makes the present message wait if an exchange is under way, or if it could not have one otherwise.
func (r *relayPass) waitForReceipts(m request.Message) {
	taker, tracker := r.receipts, r.backend.Conversation()
	mustBeWhole := m.Type == wire.MsgExecute || r.mode == Session && m.HasText() && !m.IsLong()
	switch {
	case m.Type == wire.MsgTerminate, m.Type == wire.MsgFlush, taker.syncIsTaken:
	case r.backend.IsExchanging():
		r.waitForAnswers()
	case tracker.HasLostTrack(), tracker.CopyingIn(), isIgnoredWhenIdle(m.Type):
	case mustBeWhole && !m.IsWhole():
		r.waits = true
	case !taker.isInRequest && tracker.OwesReady() && r.nextRequestWantsRest():
		r.waitForAnswers()
	case !taker.isInRequest && r.firstWriteMustWait() && r.nextRequestWantsRest():
		r.waits = true
		taker.awaitsReader = true
	case m.Type == wire.MsgExecute && taker.IsCommit(m.Portal()):
		if taker.CommitWantsAnswers() && tracker.IsOpen(wire.MsgExecute) {
			r.flushAndWait()
		}
	}
}

// firstWriteMustWait reports whether a transaction must not begin to write, because the client has not read its earlier answers. The rest
// of the transaction would wait for that with the write's locks. A server that cannot send does not begin the next request either.
func (l *lease) firstWriteMustWait() bool {
	isFirstOfLease := l.backend.HasPrelude() || l.receipts.isSecondRun
	return l.conn.Queued() > 0 && !l.receipts.MayHaveWritten() && !isFirstOfLease
}

// maxQueuedForCommit bounds the answers that wait for a slow client while the server is still read.
const maxQueuedForCommit = 256 << 10

// readsOnForCommit reports whether the server is read although the client has not taken its last answers. The commit of a write waits for
// the server's answers, so a pause would leave that write uncommitted.
func (l *lease) readsOnForCommit() bool {
	return l.receipts != nil && l.receipts.MayHaveWritten() && l.conn.Queued() < maxQueuedForCommit
}

// awaitsReader reports whether the client's next request is such a write.
func (l *lease) awaitsReader() bool {
	return l.receipts != nil && l.receipts.awaitsReader && l.conn.Queued() > 0
}

// nextRequestWantsRest reads ahead in a pipeline.
func (r *relayPass) nextRequestWantsRest() bool {
	next := r.readRequest(r.chunk[r.position:])
	if !next.IsComplete() {
		return true
	}
	code := r.codeOf(next.Reach(r.knowledge().Catalog))
	for i := range next.Statements {
		s := &next.Statements[i]
		statement := outcome.Describe(sqltext.ReadChanges(r.sessions.reader.StatementText(s), s.Facts), s.Facts, code)
		if r.mode == Session && s.Text == nil {
			statement = r.receipts.statements.Find(s.Name)
		}
		if r.receipts.WantsRest(statement) {
			return true
		}
	}
	return false
}

func (l *lease) codeOf(reach catalog.Reach) outcome.Code {
	if l.mode == Session {
		return outcome.Code{Does: reach.Does}
	}
	known := l.knowledge()
	isKnown := known.Catalog != catalog.None && known.Catalog != catalog.TextOnly
	code := outcome.Code{Does: reach.Does, IsKnown: isKnown, IsCurrent: isKnown && known.isTrusted}
	code.HasUnknownExtension = code.IsCurrent && known.Catalog.HasUnknownExtension()
	if taker := l.receipts; code.IsCurrent && taker.catalog != known.Catalog {
		taker.hadOtherCatalogs = taker.catalog != nil
		taker.catalog = known.Catalog
	}
	return code
}

// describeText is for the Query or Parse that was read last.
func (r *relayPass) describeText(m request.Message, reach catalog.Reach) outcome.Statement {
	if r.mode == Session { // There is no catalog, but the text itself may show that it acts outside its transaction.
		reach = catalog.TextOnly.Reach(m.Text())
	}
	return outcome.Describe(r.text.Changes(m.Text()), r.text.Facts, r.codeOf(reach))
}

// needsFollower reports whether a Parse must not take the short way of ordinary.go, on which the follower sees nothing of a batch.
func (r *relayPass) needsFollower(m request.Message) bool {
	if !r.takesReceipts() {
		return false
	}
	return r.receipts.InBlock() || r.describeText(m, catalog.Reach{}).Class != outcome.Read
}

// followOrdinary notes a message of a batch that has taken the short way.
func (r *relayPass) followOrdinary(m request.Message) {
	r.receipts.MissReads()
	r.receipts.isInRequest = m.NeedsSync()
	if !m.NeedsSync() {
		r.receipts.Sync()
	}
}

// followMessage shows the follower a message that is about to be noted in the tracker.
func (r *relayPass) followMessage(m request.Message) {
	taker, tracker := r.receipts, r.backend.Conversation()
	isQueryInBatch := m.Type == wire.MsgQuery && tracker.NeedsSync()
	mayNotRun := tracker.Skipping() || tracker.HasLostTrack() || tracker.CopyingIn()
	if isQueryInBatch || mayNotRun || r.session.reset.isBusy() {
		taker.LoseTrack()
	}
	if !isIgnoredWhenIdle(m.Type) {
		taker.isInRequest = m.NeedsSync()
	}
	switch m.Type {
	case wire.MsgQuery:
		r.followQuery(m)
	case wire.MsgFunctionCall:
		taker.Query(outcome.Describe(sqltext.Changes{}, sqltext.Facts{Kind: sqltext.Write}, outcome.Code{}), nil)
	case wire.MsgParse:
		r.followParse(m)
	case wire.MsgBind:
		r.followBind(m)
	case wire.MsgDescribe:
		object, _ := m.Object()
		taker.Prepare(m.DescribesPortal() && taker.IsCommit(request.Significant(object.Name)))
	case wire.MsgClose:
		if object, _ := m.Object(); object.IsStatement() {
			taker.statements.Close(request.Significant(object.Name))
		}
	case wire.MsgExecute:
		r.followExecute(m)
	case wire.MsgFlush:
		taker.Flush()
	case wire.MsgSync:
		r.followSync(m)
	case wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail:
		if !tracker.AtRest() {
			taker.LoseTrack()
		}
	}
}

func (r *relayPass) followQuery(m request.Message) {
	taker := r.receipts
	if name := r.text.Facts.Deallocates(); name != "" {
		taker.statements.Close([]byte(name))
	}
	if r.isTracked { // it was replaced by other messages
		taker.LoseTrack()
	}
	statement := r.describeText(m, r.reach)
	r.noteNewRule(statement)
	mayHaveRules := r.backend.Traits().HasSelectRules || r.route.Spec.Shard.MayHaveNewRules.Load()
	statement.MayFireSelectRule = mayHaveRules && sqltext.MayFireRule(m.Text())
	r.beginExchange(taker.Query(statement, m.Body), m.Len())
}

func (r *relayPass) noteNewRule(statement outcome.Statement) {
	if statement.MayCreateRule {
		r.route.Spec.Shard.MayHaveNewRules.Store(true)
	}
}

func (r *relayPass) followParse(m request.Message) {
	r.receipts.Prepare(r.text.Facts.Kind == sqltext.Commit)
	if r.mode == Session {
		parse, _ := m.Parse()
		r.receipts.statements.Parse(parse.Name, r.describeText(m, catalog.Reach{}))
	}
}

func (r *relayPass) followBind(m request.Message) {
	var statement outcome.Statement
	var text []byte
	bind, hasNames := m.Bind()
	switch names := r.session.names; {
	case !hasNames:
	case r.mode == Session:
		statement = r.receipts.statements.Find(request.Significant(bind.Statement))
	case names != nil:
		text = r.sessions.reader.PreparedText(names, bind.Statement)
		known := r.sessions.reader.ReadPrepared(text)
		statement = outcome.Describe(known.Changes(text), names.Facts(bind.Statement), r.codeOf(r.reach))
	}
	r.noteNewRule(statement)
	r.receipts.Bind(request.Significant(bind.Portal), statement, text)
}

func (r *relayPass) followExecute(m request.Message) {
	form := r.receipts.Execute(m.Portal())
	if form == outcome.NoExchange {
		return
	}
	length := m.Len()
	if next, _ := request.First(r.chunk[r.position+length:]); next.Type == wire.MsgSync && next.Size == 0 {
		length += next.Len()
		r.receipts.syncIsTaken = true
	}
	r.beginExchange(form, length)
}

func (r *relayPass) followSync(m request.Message) {
	if r.receipts.syncIsTaken {
		r.receipts.syncIsTaken = false
		return
	}
	if m.Size != 0 { // the server refuses it
		r.receipts.LoseTrack()
	}
	r.beginExchange(r.receipts.Sync(), m.Len())
}

// beginExchange hands the next bytes of the chunk to the backend's exchange.
func (r *relayPass) beginExchange(form outcome.Form, length int) {
	if form == outcome.NoExchange {
		return
	}
	end := r.position + length
	holdsAnswers := r.journal.HasRoomFor(end) && !r.journal.AnswerHasBegun() && !r.receipts.WantsEarlyAnswer()
	r.beginEdit()
	r.out = r.backend.BeginExchange(r.out, form, r.chunk[r.position:end], holdsAnswers)
	r.leaveOut(length)
	r.receipts.Ask(r.loop.Now())
	r.receipts.awaitsExchange = true
}
