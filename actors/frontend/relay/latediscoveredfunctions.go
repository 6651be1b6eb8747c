package relay

import (
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file is the lease's side of actors/backend/serversession/externalddlleftovers.go. It handles functions and triggers that appear in the
// catalog only after statements may have run them.

// noteCodeUsage records the kind of a statement that is being sent, in case the catalog later shows a function or trigger that it may have
// run. The statement counts as a read or as a write only if the catalog was relied on for its side effects. r.SideEffects must be set for
// the statement.
func (r *ChunkForwarder) noteCodeUsage(facts sqltext.Facts) {
	if runsNoCode(facts) {
		return
	}
	usage := catalog.UninspectedWrite
	if facts.Kind == sqltext.KindSelect && facts.Has(sqltext.SingleDML) && !facts.Has(sqltext.WritesRows) {
		usage = catalog.UninspectedRead
	}
	r.codeUsage[catalog.AnyStatement] = true
	if r.SideEffects.Flags&catalog.CatalogUntrusted == 0 && r.LooksUpSideEffects() {
		r.codeUsage[usage] = true
	}
}

// LooksUpSideEffects reports whether the side effects of the client's statements are looked up in the database's catalog.
func (l *Lease) LooksUpSideEffects() bool {
	return l.Mode != shared.SessionMode && l.Route.SessionIsolation != shared.IsolateBySQLText
}

// ReviewLateDiscoveredCode accounts for functions and triggers that appeared in the catalog only after they may have run on this
// connection. It is called when a transaction is over, before the inspection, which asks the server what has changed in the session.
//
// It returns true if settings that earlier clients left on the connection must be restored before the inspection. The inspection would
// otherwise take them for this client's settings, although nothing suggests that this client has set them.
func (l *Lease) ReviewLateDiscoveredCode() (restoresFirst bool) {
	b, hasWritten := l.Backend, l.codeUsage[catalog.UninspectedWrite]
	l.flushCodeUsageToBackend()
	if w := l.CatalogWatch(); b.Session.HasUnappliedExternalDDL(w) {
		b.Session.AddExternalDDLLeftovers(w)
	}
	if b.Session.TakeUntrackedClientStateFlag() && l.LooksUpSideEffects() {
		l.noteUnverifiedStatement(nil)
	}
	return b.Session.HasInheritedSettings() && !hasWritten && l.Unverified.plainSelects == l.Unverified.statements
}

func (l *Lease) flushCodeUsageToBackend() {
	if l.codeUsage[catalog.AnyStatement] {
		l.Backend.Session.NoteStatementKindsRun(&l.codeUsage, l.Now())
		l.codeUsage = serversession.StatementKindSet{}
	}
}

// NextInheritedSettingRestoreQuery returns a query that restores the client's own value of a setting that may have been inherited from an earlier
// client. It returns nil if no such setting is left, or if the client's own values are not known. Each setting has a query of its own,
// whose error is ignored, because the name may be a guess that the server refuses.
func (l *Lease) NextInheritedSettingRestoreQuery() *InternalQuery {
	b, session := l.Backend, l.Session
	knowsOwnValues := session.UninspectedChanges == nil && session.Pins&(state.PinUnmovableState|state.PinInspectionFailed) == 0
	for knowsOwnValues && b.Session.HasInheritedSettings() {
		name := b.Session.TakeInheritedSettingName()
		if l.Deps.TrackedParams.IsReportedFunc(b.Session.TrackedParams())(name) {
			continue
		}
		own, _ := session.Settings.Value(name)
		differing := state.MakeSettings(append(session.Settings.List(), state.Setting{Name: name, Value: own + "?"}))
		b.Statements().NoteCallMayChangeContext()
		return l.NewQueryBetweenRequests(ownsql.SetReadCommitted, state.Change(differing, session.Settings))
	}
	return nil
}
