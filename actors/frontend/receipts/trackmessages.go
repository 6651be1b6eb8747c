package receipts

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/commitoutcome"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// BeforeSend implements relay.Feature. It shows a client's message to the TxnTracker. If the tracker asks for it, BeforeSend begins a
// ReceiptExchange, which puts the query for the transaction's receipt among the client's messages.
func (t *Collector) BeforeSend(r *relay.ChunkForwarder, m request.Message) {
	if !t.IsOutsideReplay() {
		return
	}
	server := t.Server
	followsAnsweredCloses := t.hasOnlyClosed && server.AllAnswered()
	isQueryInBatch := m.Type == wire.MsgQuery && server.NeedsSync() && !followsAnsweredCloses
	mayNotRun := server.SkipsUntilSync() || server.CannotMatchAnswers() || server.CopyingIn()
	if isQueryInBatch || mayNotRun || r.HasInjectedMessages {
		t.tracker.MarkStateUnknown()
	}
	if !client.IsIgnoredWhenIdle(m.Type) {
		t.hasOnlyClosed = m.Type == wire.MsgClose && (t.hasOnlyClosed || !t.isInRequest)
		t.isInRequest = m.NeedsSync()
	}
	switch m.Type {
	case wire.MsgQuery:
		t.trackQuery(r, m)
	case wire.MsgFunctionCall:
		t.tracker.OnQuery(commitoutcome.ClassifyStatement(sqltext.WriteFacts{}, sqltext.Facts{Kind: sqltext.KindOther}, commitoutcome.CalledCode{}), nil)
	case wire.MsgParse:
		t.trackParse(r, m)
	case wire.MsgBind:
		t.trackBind(r, m)
	case wire.MsgDescribe:
		object, _ := m.AsDescribeOrClose()
		t.tracker.OnParseOrDescribe(m.DescribesPortal() && t.tracker.IsCommitPortal(request.TruncateName(object.Name)))
	case wire.MsgExecute:
		t.trackExecute(r, m)
	case wire.MsgFlush:
		t.tracker.Flush()
	case wire.MsgSync:
		t.trackSync(r, m)
	case wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail:
		if !server.IsBetweenRequests() {
			t.tracker.MarkStateUnknown()
		}
	}
}

func (t *Collector) trackQuery(r *relay.ChunkForwarder, m request.Message) {
	if r.MessageIsRecorded { // Other messages have replaced the Query.
		t.tracker.MarkStateUnknown()
	}
	statement := t.classifyStatement(r, m, r.SideEffects)
	t.beginExchange(r, t.tracker.OnQuery(statement, m.Body), m.Len())
}

func (t *Collector) trackParse(r *relay.ChunkForwarder, m request.Message) {
	t.tracker.OnParseOrDescribe(r.LastSQL.Facts.Kind == sqltext.KindCommit)
	if r.Mode == shared.SessionMode {
		parse, _ := m.AsParse()
		t.SessionModeStatements().SetCommitClassification(parse.Name, t.classifyStatement(r, m, catalog.SideEffects{}))
	}
}

func (t *Collector) trackBind(r *relay.ChunkForwarder, m request.Message) {
	var statement commitoutcome.Statement
	var text []byte
	bind, hasNames := m.AsBind()
	switch names := r.Session.PreparedNames; {
	case !hasNames:
	case r.Mode == shared.SessionMode:
		statement = t.SessionModeStatements().Find(bind.Statement).Outcome
	case names != nil:
		text = r.Reader.PreparedText(names, bind.Statement)
		known := r.Reader.AnalysePreparedSQL(text)
		statement = commitoutcome.ClassifyStatement(known.AnalyseWrites(text), names.Facts(bind.Statement), t.codeInfoFor(r.SideEffects))
	}
	t.tracker.OnBind(request.TruncateName(bind.Portal), statement, text)
}

func (t *Collector) trackExecute(r *relay.ChunkForwarder, m request.Message) {
	placement := t.tracker.OnExecute(m.ExecutePortalName())
	if placement == commitoutcome.NoExchange {
		return
	}
	length := m.Len()
	if next, _ := request.FirstMessage(r.Chunk[r.ChunkOffset+length:]); next.Type == wire.MsgSync && next.BodySize == 0 {
		length += next.Len()
		t.exchangeSendsSync = true
	}
	t.beginExchange(r, placement, length)
}

func (t *Collector) trackSync(r *relay.ChunkForwarder, m request.Message) {
	if t.exchangeSendsSync {
		t.exchangeSendsSync = false
		return
	}
	if m.BodySize != 0 { // the server refuses it
		t.tracker.MarkStateUnknown()
	}
	t.beginExchange(r, t.tracker.OnSync(), m.Len())
}

// beginExchange begins a ReceiptExchange on the backend, which puts the query for the transaction's receipt among the client's messages.
// The exchange takes over the next length bytes of the client's input. beginExchange does nothing for the placement NoExchange.
func (t *Collector) beginExchange(r *relay.ChunkForwarder, placement commitoutcome.ReceiptPlacement, length int) {
	if placement == commitoutcome.NoExchange {
		return
	}
	end := r.ChunkOffset + length
	holdsAnswers := r.Journal.HasRoomFor(end) && !r.Journal.AnswerHasBegun() && !t.tracker.ClientMayAwaitFlush()
	r.BeginEdit()
	options := commitoutcome.ExchangeOptions{HoldsAnswers: holdsAnswers, FollowsUnsyncedMessages: r.Backend.HasPrelude()}
	r.EditedOutput = r.Backend.Receipts.Begin(r.EditedOutput, placement, r.Chunk[r.ChunkOffset:end], options)
	r.OmitBytes(length)
	t.tracker.SetReceiptRequestTime(r.Loop.Now())
	t.awaitsExchange = true
}

func (t *Collector) codeInfoFor(effects catalog.SideEffects) commitoutcome.CalledCode {
	if t.Mode == shared.SessionMode {
		return commitoutcome.CalledCode{Effects: effects.Flags}
	}
	known := t.CurrentCatalog()
	isKnown := known.Catalog != catalog.NotLoaded && known.Catalog != catalog.AssumeHarmless
	code := commitoutcome.CalledCode{Effects: effects.Flags, IsFromCatalog: isKnown, IsCatalogCurrent: isKnown && known.IsTrusted}
	code.HasUnknownExtension = code.IsCatalogCurrent && known.Catalog.HasUnknownExtension()
	if code.IsCatalogCurrent && t.catalog != known.Catalog {
		t.hadOtherCatalogs = t.catalog != nil
		t.catalog = known.Catalog
	}
	return code
}

// classifyStatement classifies the statement of m, which must be the Query or Parse that r has analysed last.
func (t *Collector) classifyStatement(r *relay.ChunkForwarder, m request.Message, effects catalog.SideEffects) commitoutcome.Statement {
	if r.Mode == shared.SessionMode { // The catalog is not consulted, but the text itself may show that it acts outside its transaction.
		effects = catalog.AssumeHarmless.IndirectEffectsOf(m.SQLText())
	}
	return commitoutcome.ClassifyStatement(r.LastSQL.AnalyseWrites(m.SQLText()), r.LastSQL.Facts, t.codeInfoFor(effects))
}
