package relay

import (
	"cmp"

	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/sqltext"
)

// A harmless-looking statement can run functions, triggers and defaults that change the session. These changes are the statement's side
// effects. The catalog is Fencepost's copy of a database's code, and is used to look them up. This file decides when the catalog is
// trusted, and what is assumed when it is not.

// CatalogSnapshot is the catalog in which the side effects of a client's statements are looked up, and how far it can be trusted.
type CatalogSnapshot struct {
	*catalog.Catalog
	// IsTrusted says that the database is taken to have no code that the catalog lacks. A catalog that is not trusted can still show that a
	// statement changes the session, but not that it is harmless. With shared.IsolateAlways, no catalog is trusted.
	IsTrusted bool
	// IsOutdated says that the catalog is missing, or may lack some code. It is not trusted then.
	IsOutdated bool
}

// CurrentCatalog returns what is known now of the code in the connection's database.
func (l *Lease) CurrentCatalog() CatalogSnapshot {
	if l.Route.SessionIsolation == shared.IsolateBySQLText {
		return CatalogSnapshot{Catalog: catalog.AssumeHarmless, IsTrusted: true}
	}
	catalogWatch := l.CatalogWatch()
	current := l.currentCatalogIn(catalogWatch)
	if current == nil {
		return CatalogSnapshot{Catalog: cmp.Or(catalogWatch.LatestCatalog(), catalog.NotLoaded), IsOutdated: true}
	}
	// A transaction that has run DDL sees code that is in no catalog yet. The catalog stays trusted after a call of a function that merely
	// has DDL in its body, because most calls of such a function do not run the DDL.
	seesOwnDDL := l.DDL.certainty == certainDDL
	isTrusted := !seesOwnDDL && l.Route.SessionIsolation != shared.IsolateAlways
	if isTrusted {
		l.guard.noteTrustedCatalog(current)
	}
	return CatalogSnapshot{Catalog: current, IsTrusted: isTrusted, IsOutdated: seesOwnDDL}
}

// currentCatalogIn returns the latest catalog, or nil if DDL has invalidated it. A catalog expires by age only where DDL may bypass
// Fencepost and no guard would show that.
func (l *Lease) currentCatalogIn(w *catalogcache.Watch) *catalog.Catalog {
	if l.usesGuard() || l.Route.SessionIsolation == shared.IsolateByCatalog {
		return w.CatalogFor(catalogcache.Need{})
	}
	return w.CurrentCatalog(l.Now())
}

// LookUpSideEffects sets r.SideEffects for text, which must be the SQL that r has analysed last. hasTypes is true if the text belongs to a
// Parse that declares parameter types.
func (r *ChunkForwarder) LookUpSideEffects(text []byte, hasTypes bool) {
	if runsNoCode(r.LastSQL.Facts) {
		r.SideEffects = catalog.SideEffects{}
		return
	}
	r.guard.hasRunCode = true
	known := r.CurrentCatalog()
	r.LastSQL.FindSideEffects(&r.SideEffects, known.Catalog, text, hasTypes)
	if !known.IsTrusted || known.Catalog == catalog.AssumeHarmless {
		r.addAssumedSideEffects(known, r.LastSQL.Facts)
	}
}

// runsNoCode reports whether a statement runs none of the database's functions or triggers. The effect of a SET is visible in its text. The
// deferred triggers that a COMMIT fires were counted with the statements that queued them.
func runsNoCode(facts sqltext.Facts) bool {
	switch facts.Kind {
	case sqltext.KindEmpty, sqltext.KindShow, sqltext.KindSet, sqltext.KindBegin, sqltext.KindRollback, sqltext.KindCommit:
		return true
	}
	return false
}

// addAssumedSideEffects extends r.SideEffects, which the catalog has found for a statement, by the effects that must be assumed because the
// catalog is untrusted, outdated or not used.
func (r *ChunkForwarder) addAssumedSideEffects(known CatalogSnapshot, facts sqltext.Facts) {
	if runsNoCode(facts) {
		r.SideEffects = catalog.SideEffects{}
		return
	}
	if !known.IsTrusted {
		r.SideEffects.Flags |= catalog.CatalogUntrusted
	}
	mayLackEventTrigger := known.IsOutdated || known.Catalog == catalog.AssumeHarmless
	// An event trigger can create code even if the statement itself creates none.
	if mayLackEventTrigger && r.SideEffects.Flags&catalog.AltersTable != 0 {
		r.SideEffects.Flags |= catalog.RunsDDL
	}
	if r.assumesNextval(known) && mayInsert(r.SideEffects, facts) {
		r.SideEffects.Merge(catalog.SideEffects{Flags: catalog.AdvancesSequence, SequenceKey: UnknownSequence})
	}
}

// mayInsert reports whether a statement may insert rows, and does not itself call currval() or lastval().
func mayInsert(found catalog.SideEffects, facts sqltext.Facts) bool {
	if found.Flags&catalog.ReadsCurrval != 0 {
		return false
	}
	runsCode := facts.MayAffectSession(sqltext.CallsUserCode | sqltext.RunsUnseenCode)
	return facts.Has(sqltext.WritesRows) || runsCode || found.Flags&catalog.AdvancesSequence != 0
}

// assumesNextval reports whether every write must count as a call of nextval(), because no catalog says which tables have sequences.
func (l *Lease) assumesNextval(known CatalogSnapshot) bool {
	if known.Catalog == catalog.AssumeHarmless {
		return l.Route.CatalogWatch.CurrvalUsed.Load()
	}
	return known.IsOutdated
}

// unverifiedStatements records a lease's statements that were not checked against a trusted catalog. Most such statements leave no state in
// the session. They are therefore kept apart from SessionState.UninspectedChanges until the transaction is over, and do not keep the
// session from moving to another connection.
type unverifiedStatements struct {
	HasRun bool
	// CalledFunctions are the functions that the statements call by name.
	CalledFunctions []string
}

// noteUnverifiedStatement records a statement that was not checked against a trusted catalog. The report on its text may be nil.
func (l *Lease) noteUnverifiedStatement(report *sqltext.SessionReport) {
	l.Unverified.HasRun = true
	if report != nil {
		for _, name := range report.UserFunctions {
			l.Unverified.CalledFunctions = sqltext.AppendUniqueNameUpToLimit(l.Unverified.CalledFunctions, name)
		}
	}
	l.Leftovers.Leftovers |= serversession.UntrackedSettings | serversession.SequenceValues | serversession.ConstantFoldedPlans | serversession.RandomSeed
	l.MayUnlisten = true
	l.Backend.Statements().NoteCallMayChangeContext()
}

// assumeUnverifiedEffects is called at the end of a transaction with statements that were not checked against a trusted catalog. It makes
// the inspection (the query for the session's state) look for all state that they may have left.
func (l *Lease) assumeUnverifiedEffects() {
	if l.InspectionIsPrecautionary {
		l.CatalogWatch().CountAvoidableInspection()
	}
	calls := sqltext.SessionReport{UserFunctions: l.Unverified.CalledFunctions}
	// A mere guess must not set MayChangeSettings. Otherwise a value from a standby's configuration reload could be taken for the client's
	// own setting.
	mayChangeSettings := l.MayChangeSettings
	l.NoteSessionEffects(&calls, &catalog.SideEffects{Flags: catalog.RunsOpaqueCode})
	l.Session.UninspectedChanges.KnownCode = l.knownCode()
	l.MayChangeSettings = mayChangeSettings
	l.Unverified = unverifiedStatements{}
}

// UnknownSequence is the SequenceKey of a statement that may call nextval() through a table or function that is not known. It lets the
// client keep its connection for lastval(). It cannot clash with the catalog's own keys, which are odd.
const UnknownSequence = 2

// sideEffectsOfUnreadText returns the side effects to assume for a statement whose text is too long to be analysed. Such a statement may
// call any code in the database.
func (k CatalogSnapshot) sideEffectsOfUnreadText() catalog.SideEffects {
	// These effects are not assumed, because they would harm the client on a mere guess. A statement with ReadsCurrval can be refused. The
	// other two flags stand for state that no query can show, which pins the client to its connection.
	const tooHarsh = catalog.ReadsCurrval | catalog.LeavesHiddenState | catalog.SetsComputedName
	effects := k.UnionOfAllEffects()
	effects.Flags = effects.Flags&^(tooHarsh|catalog.MayLeaveHiddenState) | catalog.RunsOpaqueCode | catalog.AdvancesSequence | catalog.MayTakeSessionLock
	effects.ResetSettings = nil // A guess is not worth an error.
	effects.SequenceKey = UnknownSequence
	if !k.IsTrusted {
		effects.Flags |= catalog.CatalogUntrusted
	}
	return effects
}

// CatalogWatch returns the catalog watch of the database that the leased backend is connected to.
func (l *Lease) CatalogWatch() *catalogcache.Watch { return l.Route.CatalogWatchFor(l.Backend) }
