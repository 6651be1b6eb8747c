package relay

import (
	"sync/atomic"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	catalogwatch "fencepost/internal/catalog/catalogcache"
	"fencepost/internal/sqltext"
)

// DDL that passes through Fencepost makes the catalog out of date. This file tracks a client's DDL from the moment it is sent to the end of
// its transaction, and then reports it to the database's catalogcache.Watch, which all sessions share.

// pendingDDL is the DDL of a lease's open transaction.
type pendingDDL struct {
	certainty ddlCertainty
	// hasDropped is set after a DROP, GRANT or REVOKE. These add no code, so the catalog stays valid, but prepared statements may become
	// invalid.
	hasDropped bool
	// hasAlteredTable is set after an ALTER TABLE that adds no code. The catalog stays valid, but the types of columns may change.
	hasAlteredTable bool
	// mustNotifyFleet is set if the DDL is known to do more than create a temporary table. A command tag alone may not show that.
	mustNotifyFleet bool
	// WasPublished is set once the lease has reported any DDL to the catalog watch.
	WasPublished bool
	// invalidationsSeen is the watch's InvalidationCount that this lease's statements have already taken into account.
	invalidationsSeen uint64
	// openDDLCounter points to the watch's count of open transactions with DDL, while this transaction is included in it.
	openDDLCounter *atomic.Int32
}

// ddlCertainty says how sure it is that a transaction has changed the catalog.
type ddlCertainty uint8

const (
	noDDL ddlCertainty = iota
	// possibleDDL stands for a call of a function that has DDL in its body. Most calls of such a function do not run it.
	possibleDDL
	certainDDL
)

// moveToCounter adds this transaction to counter, a count of open transactions with DDL, unless it is counted there already. It takes the
// transaction out of the counter that included it before. counter may be nil.
func (d *pendingDDL) moveToCounter(counter *atomic.Int32) {
	if d.openDDLCounter == counter {
		return
	}
	if d.openDDLCounter != nil {
		d.openDDLCounter.Add(-1)
	}
	if counter != nil {
		counter.Add(1)
	}
	d.openDDLCounter = counter
}

// MayChangeCatalog reports whether the open transaction may have run DDL. It implements backend.ClientState.
func (l *Lease) MayChangeCatalog() bool {
	return l.DDL.certainty != noDDL || l.DDL.hasDropped || l.DDL.hasAlteredTable
}

// noteDDL notes what a statement that is being sent may do to the catalog.
func (l *Lease) noteDDL(effects catalog.EffectFlags) {
	switch {
	case effects&catalog.RunsDDL != 0:
		l.DDL.certainty = certainDDL
	case effects&catalog.FunctionMayRunDDL != 0:
		l.DDL.certainty = max(l.DDL.certainty, possibleDDL)
	}
	if effects&catalog.AltersTable != 0 {
		l.DDL.hasAlteredTable = true
	}
	hasDDL := l.DDL.certainty != noDDL || l.DDL.hasAlteredTable
	if watch := l.Route.CatalogWatch; watch != nil && hasDDL {
		l.DDL.moveToCounter(&watch.OpenDDLTransactions)
	}
}

// answerMayConcernDDL reports whether a chunk of answers may show DDL, or the end of a transaction that has run DDL.
func (l *Lease) answerMayConcernDDL(seen *backend.AnswerSummary) bool {
	return seen.RanCreateAlterOrDo || seen.CommittedPrepared || l.MayChangeCatalog()
}

// noteDDLAnswers notes what a chunk of answers says about DDL and its commit.
func (l *Lease) noteDDLAnswers(seen *backend.AnswerSummary) {
	// The statement's text was not analysed, or its execution was not followed as in session mode. So only its command tag shows the DDL.
	if seen.RanCreateAlterOrDo && (l.sessionCode.mayRunDDL() || l.Session.UninspectedChanges.MayHaveEffect(sqltext.TooLong)) {
		l.noteDDL(catalog.RunsDDL)
		l.DDL.mustNotifyFleet = l.DDL.mustNotifyFleet || seen.MayHaveDefinedCode
	}
	if watch := l.Route.CatalogWatch; watch != nil {
		// The command tag of COMMIT PREPARED does not say which transaction it ends. So once a transaction with DDL has been prepared,
		// every COMMIT PREPARED may commit DDL.
		if seen.PreparedTransaction && l.MayChangeCatalog() {
			watch.HadTwoPhaseDDL.Store(true)
		}
		if seen.CommittedPrepared && watch.HadTwoPhaseDDL.Load() && watch.InvalidateOnPossibleDDL(l.Loop.Now()) {
			watch.BroadcastDDL(catalogwatch.MayHaveRunDDL)
		}
	}
	transactionIsOver := seen.Committed || seen.ReadyCount > 0 && !l.InTransaction()
	if transactionIsOver && l.MayChangeCatalog() {
		l.publishDDL()
	}
}

// publishDDL reports to the catalog watch and to the fleet that a transaction has ended which may have changed the catalog.
func (l *Lease) publishDDL() {
	watch := l.Route.CatalogWatch
	l.DDL.WasPublished = true
	if (l.DDL.hasDropped || l.DDL.hasAlteredTable) && watch != nil {
		watch.MinorDDLCount.Add(1)
	}
	if l.DDL.hasAlteredTable && l.DDL.invalidationsSeen != watch.InvalidationCount() {
		// Another client's DDL may have created an event trigger since the ALTER TABLE was looked up in the catalog.
		l.DDL.certainty = certainDDL
		l.DDL.mustNotifyFleet = true
	}
	hasOutdated := l.DDL.certainty == possibleDDL && watch.InvalidateOnPossibleDDL(l.Loop.Now())
	if l.DDL.certainty == certainDDL {
		watch.Invalidate()
		hasOutdated = true
	}
	if hasOutdated {
		l.DDL.invalidationsSeen++
	}
	watch.BroadcastDDL(l.ddlForFleet(hasOutdated))
	if l.Server.Idle() { // otherwise the DDL may belong to a later transaction of the same pipeline
		l.DDL.certainty = noDDL
		l.DDL.hasDropped = false
		l.DDL.hasAlteredTable = false
		l.DDL.mustNotifyFleet = false
		l.DDL.moveToCounter(nil)
	}
}

// ddlForFleet returns what the other fleet members need to know about the DDL of the transaction that has ended. hasOutdated is true if
// that DDL has invalidated this process's catalog.
func (l *Lease) ddlForFleet(hasOutdated bool) (ddl catalogwatch.DDLFlags) {
	switch {
	case l.DDL.mustNotifyFleet:
		ddl = catalogwatch.RanDDL
	case hasOutdated:
		ddl = catalogwatch.MayHaveRunDDL
	}
	if l.DDL.hasAlteredTable || l.DDL.hasDropped && l.Route.PrepareUnnamed {
		ddl |= catalogwatch.RanMinorDDL
	}
	return ddl
}

// checkConcurrentDDL reports whether another client may have committed DDL since this lease's statements were looked up in the catalog. It
// reports each such change only once. This matters because a statement that has waited for a migration's lock fires any trigger that the
// migration has created.
//
// The answer to that statement may even arrive before the answer to the migration's COMMIT. But DDL can stay uncommitted for as long as an
// index is built, which is too long to inspect every transaction. So while any DDL is uncommitted, checkConcurrentDDL only marks the
// connection's settings for a reset, which is cheap.
func (l *Lease) checkConcurrentDDL() bool {
	watch := l.Route.CatalogWatch
	if watch == nil || l.Route.SessionIsolation == shared.IsolateBySQLText {
		return false
	}
	if watch.OpenDDLTransactions.Load() > 0 {
		l.Leftovers.Leftovers |= serversession.UntrackedSettings
	}
	seenBefore := l.DDL.invalidationsSeen
	l.DDL.invalidationsSeen = watch.InvalidationCount()
	return l.DDL.invalidationsSeen != seenBefore
}
