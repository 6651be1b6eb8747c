package relay

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/ownsql"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file is the lease's side of backend/newcode.go. It deals with code that a catalog shows only after statements have run it.

// noteUsage notes a statement that is being sent, by its facts and by r.Reach.
func (r *Pass) noteUsage(facts sqltext.Facts) {
	if runsNoCode(facts) {
		return
	}
	usage := catalog.TrustedWrite
	if facts.Kind == sqltext.Select && facts.Is(sqltext.Plain) && !facts.Is(sqltext.WritesRows) {
		usage = catalog.TrustedRead
	}
	r.usages[catalog.AnyUsage] = true
	if r.Reach.Does&catalog.Unjudged == 0 && r.UsesCatalog() {
		r.usages[usage] = true
	}
}

// UsesCatalog reports whether the client's statements are judged by the database's catalog.
func (l *Lease) UsesCatalog() bool {
	return l.Mode != shared.Session && l.Route.Isolation != shared.IsolateText
}

// ReviewNewCode is called when a transaction is over, before the inspection. It reports whether inherited settings must be restored
// first, because an inspection would take them for the client's although nothing suggests that the client has set them.
func (l *Lease) ReviewNewCode() (restoresFirst bool) {
	b, hasWritten := l.Backend, l.usages[catalog.TrustedWrite]
	l.passOnUsages()
	if w := l.CatalogWatch(); b.NeedsReview(w) {
		b.ReviewNewCode(w)
	}
	if b.TakeUnseenOwnState() && l.UsesCatalog() {
		l.noteUnjudged(nil)
	}
	return b.HasInheritedSettings() && !hasWritten && l.Unjudged.plainReads == l.Unjudged.statements
}

func (l *Lease) passOnUsages() {
	if l.usages[catalog.AnyUsage] {
		l.Backend.NoteUsages(&l.usages)
		l.usages = backend.Usages{}
	}
}

// RestoreInheritedSetting returns a query that gives the client's own value to a setting which it may have inherited, or nil if there is
// none left. Each has a query of its own, whose error is ignored, because a name may be a guess that the server refuses.
func (l *Lease) RestoreInheritedSetting() *OwnQuery {
	b, session := l.Backend, l.Session
	knowsOwnValues := session.Changes == nil && session.Pins&(state.Fixed|state.Unknown) == 0
	for knowsOwnValues && b.HasInheritedSettings() {
		name := b.TakeInheritedSetting()
		if l.Deps.Names.Reported(b.Params())(name) {
			continue
		}
		own, _ := session.Settings.Value(name)
		differing := state.MakeSettings(append(session.Settings.List(), state.Setting{Name: name, Value: own + "?"}))
		b.Statements().NoteFunctionCall()
		return l.QueryAfterAnswer(ownsql.ReadCommitted, state.Change(differing, session.Settings))
	}
	return nil
}
