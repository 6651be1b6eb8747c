package relay

import (
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// In session mode, a server connection usually logs in with its client's startup settings. If the pool has no place for them, or a proxy
// does not pass them on, the client gets a shared connection. This file refuses code that would reset such a setting there.

// LacksLoginSettings reports whether the connection has logged in without startup settings of the client that code can reset.
func (l *Lease) LacksLoginSettings() bool {
	startup := l.Session.StartupSettings
	return startup != client.NoSettings && l.Backend.Login().ClientSettings == client.NoSettings && l.LoginSettingsOf(startup) != client.NoSettings
}

// NeedsCurrentCatalog implements backend.ClientState. Only the catalog shows which statements must be refused, and no statement waits for it.
func (l *Lease) NeedsCurrentCatalog() bool {
	return l.Session.InSessionMode && l.LacksLoginSettings()
}

// refuseResetInSessionMode replaces the present message by an error if its code resets a startup setting. It may make the message wait for
// more bytes. A returned error ends the session.
func (r *ChunkForwarder) refuseResetInSessionMode(m request.Message) *pgerr.Error {
	if !r.LacksLoginSettings() || r.Server.SkipsUntilSync() {
		return nil
	}
	if awaitsMore, _ := client.NeedsMoreBytes(m); awaitsMore {
		r.IsStopped = true
		return nil
	}
	e := r.checkResetInSessionMode(m)
	if e == nil {
		return nil
	}
	return r.Refuse(m, e)
}

func (r *ChunkForwarder) checkResetInSessionMode(m request.Message) *pgerr.Error {
	switch {
	case m.Type == wire.MsgBind:
		return r.checkResetInBind(m)
	case !m.HasSQL():
		return nil
	case m.IsTooLongToAnalyse():
		r.sessionCode.prepared.unnamed = nil
		r.sessionCode.longText = new(sqltext.StreamingSetScanner)
		r.isInLongQuery = !m.IsComplete()
		return r.checkLongQueryFragment(m.SQLText())
	}
	if e := r.checkResetInStatement(r.LastSQL, m.SQLText(), m.Type == wire.MsgParse); e != nil {
		return e
	}
	r.sessionCode.prepared.note(m, r.LastSQL.Facts)
	return nil
}

// checkResetInBind checks a prepared statement again, because DDL may have changed its code since it was prepared.
func (r *ChunkForwarder) checkResetInBind(m request.Message) *pgerr.Error {
	bind, hasNames := m.AsBind()
	if !hasNames || r.CurrentCatalog().UnionOfAllEffects().ResetSettings == nil {
		return nil
	}
	text := r.sessionCode.prepared.unnamed
	if len(bind.Statement) > 0 {
		text = r.SessionModeStatements().Find(bind.Statement).Text
	}
	switch {
	case text != nil:
		return r.checkResetInStatement(r.Reader.AnalysePreparedSQL(text), text, true)
	case len(bind.Statement) > 0:
		return r.checkResetInAnyPreparedText()
	}
	return nil
}

// checkResetInStatement checks a text, and the prepared statements that it may run with EXECUTE.
func (r *ChunkForwarder) checkResetInStatement(sql request.AnalysedSQL, text []byte, hasTypes bool) *pgerr.Error {
	if e := r.checkResetInText(sql, text, hasTypes); e != nil || !sql.Facts.MayAffectSession(sqltext.RunsUnseenCode) {
		return e
	}
	return r.checkResetInAnyPreparedText()
}

func (r *ChunkForwarder) checkResetInText(sql request.AnalysedSQL, text []byte, hasTypes bool) *pgerr.Error {
	if runsNoCode(sql.Facts) {
		return nil
	}
	var effects catalog.SideEffects
	sql.FindSideEffects(&effects, r.CurrentCatalog().Catalog, text, hasTypes)
	return r.checkResetOfStartupSettings(sql.Facts, &effects)
}

// checkResetInAnyPreparedText is for a prepared statement whose text is not known by its name.
func (r *ChunkForwarder) checkResetInAnyPreparedText() *pgerr.Error {
	prepared, known := &r.sessionCode.prepared, r.CurrentCatalog()
	inDatabase := known.UnionOfAllEffects().ResetSettings
	switch {
	case inDatabase == nil:
		return nil
	case prepared.bytes > maxPreparedTextBytes:
		return r.checkResetOfStartupSettings(sqltext.Facts{}, &catalog.SideEffects{ResetSettings: inDatabase})
	case prepared.harmlessWith == known.Catalog:
		return nil
	}
	for text, hasTypes := range prepared.texts {
		if e := r.checkResetInText(r.Reader.AnalysePreparedSQL([]byte(text)), []byte(text), hasTypes); e != nil {
			return e
		}
	}
	prepared.harmlessWith = known.Catalog
	return nil
}

// maxPreparedTextBytes bounds the memory of preparedTexts. Beyond it, an unknown statement may reach any code in the database.
const maxPreparedTextBytes = 8 << 20

// preparedTexts has each text with which the client has prepared a statement. SQL's PREPARE, a failure or a full table keep
// SessionModeStatements from knowing which name has which text.
type preparedTexts struct {
	// texts says for each text whether the types of its parameters follow it.
	texts map[string]bool
	bytes int
	// unnamed is the text of the last unnamed Parse. It is kept apart, because a client may have any number of those.
	unnamed []byte
	// harmlessWith is the last catalog with which all texts have passed the check.
	harmlessWith *catalog.Catalog
}

// note records the text of a Query or Parse if it prepares a statement.
func (p *preparedTexts) note(m request.Message, facts sqltext.Facts) {
	text, isParse := m.SQLText(), m.Type == wire.MsgParse
	if m.IsUnnamedParse() {
		p.unnamed = append(p.unnamed[:0], text...)
	}
	isNamedParse := isParse && !m.IsUnnamedParse()
	if isNamedParse || facts.MayAffectSession(sqltext.RunsSQLPrepare) {
		p.add(text, isParse)
	}
}

func (p *preparedTexts) add(text []byte, hasTypes bool) {
	if _, isKnown := p.texts[string(text)]; isKnown || p.bytes > maxPreparedTextBytes {
		return
	}
	if p.texts == nil {
		p.texts = map[string]bool{}
	}
	p.texts[string(text)] = hasTypes
	const mapEntryBytes = 48
	p.bytes += len(text) + mapEntryBytes
}

// noteResetInSessionMode records that the client's code resets a setting with which its connection has logged in. The set of settings then
// gives up its place when its clients have left.
func (l *Lease) noteResetInSessionMode(facts sqltext.Facts, effects *catalog.SideEffects) {
	settings := l.Session.LoginSettings
	if effects.ResetSettings != nil && ResetRiskOf(facts, effects, settings, true) == shared.KnownReset {
		l.Deps.LoginSettings.Admit(&l.Session.LoginSettingsPlace, l.Route, settings, shared.KnownReset, l.Now())
	}
}
