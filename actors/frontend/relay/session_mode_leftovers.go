package relay

import (
	"strings"

	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// In session mode nothing is inspected between transactions, and server_reset_query removes most of what a client leaves. This file finds
// the state that survives that query. It collects the effects of the client's statements, and acts on them when the client leaves.

// sessionModeCode describes the code that a client in session mode may have run.
type sessionModeCode struct {
	effects               catalog.EffectFlags
	callsUnknownFunctions bool
	// setter is the name of the last prepared statement that takes the name of a setting as a parameter. setterWords is its
	// SessionReport.SettingsCreated, or empty if there is no such statement.
	setter, setterWords string
	// longText scans the last text that was too long to be analysed. It is nil if the connection has the client's login settings.
	longText *sqltext.StreamingSetScanner
	// prepared is empty if the connection has the client's login settings.
	prepared preparedTexts
}

// mayRunDDL reports whether the code can change the catalog. Creating a temporary table does not.
func (c sessionModeCode) mayRunDDL() bool {
	return c.effects&(catalog.RunsDDL|catalog.AltersTable|catalog.FunctionMayRunDDL|catalog.RunsOpaqueCode) != 0
}

func (c *sessionModeCode) add(effects catalog.EffectFlags) {
	c.effects |= effects
	c.callsUnknownFunctions = c.callsUnknownFunctions || effects.MayCallUnknownFunction()
}

// noteCodeInSessionMode records the effects of the code that a Query or Parse can run. Its SQL must be the one that r has analysed last.
func (r *ChunkForwarder) noteCodeInSessionMode(m *request.Message) {
	switch {
	case !m.IsComplete() || m.IsTooLongToAnalyse():
		r.sessionCode.add(catalog.RunsOpaqueCode)
	case runsNoCode(r.LastSQL.Facts):
		r.noteSettingUses(r.LastSQL.Facts.Session, 0)
	default:
		var found catalog.SideEffects
		r.LastSQL.FindSideEffects(&found, r.CurrentCatalog().Catalog, m.SQLText(), m.Type == wire.MsgParse)
		r.sessionCode.add(found.Flags)
		if found.Flags&catalog.RunsDDL != 0 { // The command tag of CREATE TABLE AS does not show that it is DDL.
			r.noteDDL(catalog.RunsDDL)
			r.DDL.mustNotifyFleet = true
		}
		r.noteResetInSessionMode(r.LastSQL.Facts, &found)
		r.noteSettingUses(r.LastSQL.Facts.Session, found.Flags)
	}
}

// noteBoundSettingsInSessionMode records the custom settings that a Bind names for set_config().
func (r *ChunkForwarder) noteBoundSettingsInSessionMode(m *request.Message) {
	code := &r.sessionCode
	switch report := r.LastSQL.Facts.Session; {
	case m.Type == wire.MsgParse && report != nil && strings.Contains(report.SettingsCreated, "$"):
		parse, _ := m.AsParse()
		code.setter = string(parse.Name)
		code.setterWords = report.SettingsCreated
	case code.setterWords == "":
	case m.IsUnnamedParse() && code.setter == "":
		code.setterWords = ""
	case m.Type == wire.MsgBind:
		if bind, hasNames := m.AsBind(); hasNames && string(bind.Statement) == code.setter {
			r.noteBoundSettingsCreated(code.setterWords, &bind)
		}
	}
}

// noteFunctionCallInSessionMode records the effects of the function that a FunctionCall message calls. A returned error ends the session.
func (r *ChunkForwarder) noteFunctionCallInSessionMode(m request.Message) *pgerr.Error {
	function, hasArrived := m.FunctionOID()
	if !hasArrived {
		r.sessionCode.add(catalog.RunsOpaqueCode)
		return nil
	}
	effects := r.CurrentCatalog().FastPathCallEffects(function)
	r.sessionCode.add(effects.Flags)
	return r.checkResetOfStartupSettings(sqltext.Facts{}, &effects)
}

// noteTextInSessionMode records the state that a text itself may leave. Any DDL or function call is assumed to have used a temporary table.
func (l *Lease) noteTextInSessionMode(facts sqltext.Facts) {
	if facts.MayAffectSession(sqltext.MayPinSession | sqltext.CallsUserCode) {
		l.tempBuffers.isUsed = true
	}
	if facts.MayAffectSession(sqltext.SetsTempBuffers) {
		l.tempBuffers.isResized = true
	}
	if facts.MayAffectSession(sqltext.LeavesInvisibleState | sqltext.LoadsLibrary) {
		l.noteStateSurvivingDiscard(facts.MayAffectSession(sqltext.LeavesPermanentState | sqltext.LoadsLibrary))
	}
	if facts.MayAffectSession(sqltext.CreatesReplicationSlot) {
		l.Leftovers.Leftovers |= serversession.IrremovableState
	}
}

// noteLeavingInSessionMode decides what the connection needs before its next client.
func (l *Lease) noteLeavingInSessionMode() {
	if l.BytesSent == 0 {
		return
	}
	known, ran := l.CurrentCatalog(), l.sessionCode.effects
	inDatabase := known.UnionOfAllEffects().Flags
	const mayHideState = catalog.LeavesHiddenState | catalog.RunsOpaqueCode

	// No guard runs in session mode, so nothing shows whether DDL has bypassed Fencepost. A prepared statement may reach other code than at
	// its Parse.
	mayLackCode := l.Route.SessionIsolation == shared.IsolateAuto || !known.IsTrusted
	if mayLackCode || (ran|inDatabase)&mayHideState != 0 || ran&catalog.CallsUserFunction != 0 {
		l.leaveHiddenStateToCleanup()
	}
	if ran&mayHideState != 0 {
		l.Leftovers.Leftovers |= serversession.RandomSeed
		l.noteOpaqueCode()
	}
	if l.mayHaveLeftPrivateState(inDatabase) {
		l.Leftovers.Leftovers |= serversession.IrremovableState
	}
	switch {
	case !l.hiddenStateSources().MayUseFDW():
	case l.canRuleOutFDWSessions():
		l.Leftovers.Leftovers |= serversession.FDWSessions
	default:
		l.Leftovers.Leftovers |= serversession.IrremovableState
	}
	// A replication slot must not wait in the pool: it keeps WAL, and its name is taken.
	l.Leftovers.MustClose = l.Leftovers.Leftovers.Has(serversession.IrremovableState)
}

// mayHaveLeftPrivateState reports whether the client's code may have left state that no query shows. inDatabase has the effects of all
// code in the database.
func (l *Lease) mayHaveLeftPrivateState(inDatabase catalog.EffectFlags) bool {
	code := l.sessionCode
	switch {
	case code.effects&(catalog.LeavesPrivateState|catalog.MayLeaveHiddenState) != 0:
		return true
	case code.effects&catalog.RunsOpaqueCode != 0 && inDatabase&catalog.LeavesPrivateState != 0:
		return true
	}
	// The next read of the catalog will show an unknown function, so it costs few logins. That does not hold if the reads fail.
	watch := l.CatalogWatch()
	return code.callsUnknownFunctions && watch != nil && !watch.LastFetchFailed()
}
