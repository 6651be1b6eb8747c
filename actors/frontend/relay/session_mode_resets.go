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
	sql, text := r.LastSQL, m.SQLText()
	switch {
	case m.Type == wire.MsgBind: // DDL may have changed the statement's code since its Parse.
		bind, hasNames := m.AsBind()
		if !hasNames || r.sessionStatements == nil || r.CurrentCatalog().UnionOfAllEffects().ResetSettings == nil {
			return nil
		}
		if text = r.sessionStatements.Find(bind.Statement).Text; text == nil {
			return nil
		}
		sql = r.Reader.AnalysePreparedSQL(text)
	case !m.HasSQL():
		return nil
	case m.IsTooLongToAnalyse():
		r.sessionCode.longText = new(sqltext.StreamingSetScanner)
		r.isInLongQuery = !m.IsComplete()
		return r.checkLongQueryFragment(text)
	}
	if runsNoCode(sql.Facts) {
		return nil
	}
	var effects catalog.SideEffects
	sql.FindSideEffects(&effects, r.CurrentCatalog().Catalog, text, m.Type != wire.MsgQuery)
	return r.checkResetOfStartupSettings(sql.Facts, &effects)
}

// noteResetInSessionMode records that the client's code resets a setting with which its connection has logged in. The set of settings then
// gives up its place when its clients have left.
func (l *Lease) noteResetInSessionMode(facts sqltext.Facts, effects *catalog.SideEffects) {
	settings := l.Session.LoginSettings
	if effects.ResetSettings != nil && ResetRiskOf(facts, effects, settings, true) == shared.KnownReset {
		l.Deps.LoginSettings.Admit(&l.Session.LoginSettingsPlace, l.Route, settings, shared.KnownReset, l.Now())
	}
}
