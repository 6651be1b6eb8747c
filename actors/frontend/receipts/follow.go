package receipts

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/outcome"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Sends implements Feature. It shows the follower the message.
func (t *Taker) Sends(r *relay.Pass, m request.Message) {
	if !t.CountsForClient() {
		return
	}
	server := t.Server
	followsAnsweredCloses := t.hasOnlyClosed && server.Answered()
	isQueryInBatch := m.Type == wire.MsgQuery && server.NeedsSync() && !followsAnsweredCloses
	mayNotRun := server.Skipping() || server.HasLostTrack() || server.CopyingIn()
	if isQueryInBatch || mayNotRun || r.HasAdditions {
		t.follower.LoseTrack()
	}
	if !client.IsIgnoredWhenIdle(m.Type) {
		t.hasOnlyClosed = m.Type == wire.MsgClose && (t.hasOnlyClosed || !t.isInRequest)
		t.isInRequest = m.NeedsSync()
	}
	switch m.Type {
	case wire.MsgQuery:
		t.followQuery(r, m)
	case wire.MsgFunctionCall:
		t.follower.Query(outcome.Describe(sqltext.Changes{}, sqltext.Facts{Kind: sqltext.Write}, outcome.Code{}), nil)
	case wire.MsgParse:
		t.followParse(r, m)
	case wire.MsgBind:
		t.followBind(r, m)
	case wire.MsgDescribe:
		object, _ := m.Object()
		t.follower.Prepare(m.DescribesPortal() && t.follower.IsCommit(request.Significant(object.Name)))
	case wire.MsgExecute:
		t.followExecute(r, m)
	case wire.MsgFlush:
		t.follower.Flush()
	case wire.MsgSync:
		t.followSync(r, m)
	case wire.MsgCopyData, wire.MsgCopyDone, wire.MsgCopyFail:
		if !server.AtRest() {
			t.follower.LoseTrack()
		}
	}
}

func (t *Taker) followQuery(r *relay.Pass, m request.Message) {
	if r.IsTracked { // it was replaced by other messages
		t.follower.LoseTrack()
	}
	statement := t.describeText(r, m, r.Reach)
	t.beginExchange(r, t.follower.Query(statement, m.Body), m.Len())
}

func (t *Taker) followParse(r *relay.Pass, m request.Message) {
	t.follower.Prepare(r.Text.Facts.Kind == sqltext.Commit)
	if r.Mode == shared.Session {
		parse, _ := m.Parse()
		t.SessionStatements().NoteOutcome(parse.Name, t.describeText(r, m, catalog.Reach{}))
	}
}

func (t *Taker) followBind(r *relay.Pass, m request.Message) {
	var statement outcome.Statement
	var text []byte
	bind, hasNames := m.Bind()
	switch names := r.Session.Names; {
	case !hasNames:
	case r.Mode == shared.Session:
		statement = t.SessionStatements().Find(bind.Statement).Outcome
	case names != nil:
		text = r.Reader.PreparedText(names, bind.Statement)
		known := r.Reader.ReadPrepared(text)
		statement = outcome.Describe(known.Changes(text), names.Facts(bind.Statement), t.codeOf(r.Reach))
	}
	t.follower.Bind(request.Significant(bind.Portal), statement, text)
}

func (t *Taker) followExecute(r *relay.Pass, m request.Message) {
	form := t.follower.Execute(m.Portal())
	if form == outcome.NoExchange {
		return
	}
	length := m.Len()
	if next, _ := request.First(r.Chunk[r.Position+length:]); next.Type == wire.MsgSync && next.Size == 0 {
		length += next.Len()
		t.syncIsTaken = true
	}
	t.beginExchange(r, form, length)
}

func (t *Taker) followSync(r *relay.Pass, m request.Message) {
	if t.syncIsTaken {
		t.syncIsTaken = false
		return
	}
	if m.Size != 0 { // the server refuses it
		t.follower.LoseTrack()
	}
	t.beginExchange(r, t.follower.Sync(), m.Len())
}

// beginExchange hands the next bytes of the chunk to the backend's exchange.
func (t *Taker) beginExchange(r *relay.Pass, form outcome.Form, length int) {
	if form == outcome.NoExchange {
		return
	}
	end := r.Position + length
	holdsAnswers := r.Journal.HasRoomFor(end) && !r.Journal.AnswerHasBegun() && !t.follower.WantsEarlyAnswer()
	r.BeginEdit()
	r.Out = r.Backend.BeginExchange(r.Out, form, r.Chunk[r.Position:end], holdsAnswers)
	r.LeaveOut(length)
	t.follower.Ask(r.Loop.Now())
	t.awaitsExchange = true
}

func (t *Taker) codeOf(reach catalog.Reach) outcome.Code {
	if t.Mode == shared.Session {
		return outcome.Code{Does: reach.Does}
	}
	known := t.Knowledge()
	isKnown := known.Catalog != catalog.None && known.Catalog != catalog.TextOnly
	code := outcome.Code{Does: reach.Does, IsKnown: isKnown, IsCurrent: isKnown && known.IsTrusted}
	code.HasUnknownExtension = code.IsCurrent && known.Catalog.HasUnknownExtension()
	if code.IsCurrent && t.catalog != known.Catalog {
		t.hadOtherCatalogs = t.catalog != nil
		t.catalog = known.Catalog
	}
	return code
}

// describeText is for the Query or Parse that was read last.
func (t *Taker) describeText(r *relay.Pass, m request.Message, reach catalog.Reach) outcome.Statement {
	if r.Mode == shared.Session { // There is no catalog, but the text itself may show that it acts outside its transaction.
		reach = catalog.TextOnly.Reach(m.Text())
	}
	return outcome.Describe(r.Text.Changes(m.Text()), r.Text.Facts, t.codeOf(reach))
}
