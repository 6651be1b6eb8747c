package relay

import (
	"sync/atomic"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	catalogwatch "fencepost/internal/catalog/watch"
	"fencepost/internal/sqltext"
)

// DDL that passes through Fencepost makes the catalog out of date. This file follows a client's DDL from the moment it is sent to the
// end of its transaction, and then tells the catalog's watch, which all sessions share.

// pendingDDL is the DDL of a lease's open transaction.
type pendingDDL struct {
	certainty ddlCertainty
	// hasDropped is set after a DROP, GRANT or REVOKE. These add no code, so the catalog stays good, but prepared statements may not.
	hasDropped bool
	// hasAlteredTable is set after an ALTER TABLE that adds no code. It leaves the catalog good too, but may change the types of columns.
	hasAlteredTable bool
	// concernsFleet is set if certainDDL is known to be more than a temporary table. A command tag alone may not tell.
	concernsFleet bool
	// WasPublished is set once the lease has told the watch of some DDL.
	WasPublished bool
	// outdatingsSeen is the watch's count of outdatings that this lease's statements have taken into account.
	outdatingsSeen uint64
	// countedIn is the watch's number of open transactions with DDL, while this one is among them.
	countedIn *atomic.Int32
}

// ddlCertainty says how sure it is that a transaction has changed the catalog.
type ddlCertainty uint8

const (
	noDDL ddlCertainty = iota
	// possibleDDL stands for a call of a function that has DDL in its body. Most calls of such a function do not run it.
	possibleDDL
	certainDDL
)

// countIn counts the transaction once in counter, and no longer where it was counted before. counter may be nil.
func (d *pendingDDL) countIn(counter *atomic.Int32) {
	if d.countedIn == counter {
		return
	}
	if d.countedIn != nil {
		d.countedIn.Add(-1)
	}
	if counter != nil {
		counter.Add(1)
	}
	d.countedIn = counter
}

// MayChangeCatalog implements backend.Client.
func (l *Lease) MayChangeCatalog() bool {
	return l.DDL.certainty != noDDL || l.DDL.hasDropped || l.DDL.hasAlteredTable
}

// noteDDL notes what a statement that is being sent may do to the catalog.
func (l *Lease) noteDDL(effects catalog.Effects) {
	switch {
	case effects&catalog.Defines != 0:
		l.DDL.certainty = certainDDL
	case effects&catalog.MayDefine != 0:
		l.DDL.certainty = max(l.DDL.certainty, possibleDDL)
	}
	if effects&catalog.AltersTable != 0 {
		l.DDL.hasAlteredTable = true
	}
	hasDDL := l.DDL.certainty != noDDL || l.DDL.hasAlteredTable
	if watch := l.Route.Catalog; watch != nil && hasDDL {
		l.DDL.countIn(&watch.Defining)
	}
}

// answerMayConcernDDL reports whether a chunk of answers may show DDL, or the end of a transaction that has some.
func (l *Lease) answerMayConcernDDL(seen *backend.Seen) bool {
	return seen.Defined || seen.CommittedPrepared || l.MayChangeCatalog()
}

// noteDDLAnswers notes what a chunk of answers says about DDL and its commit.
func (l *Lease) noteDDLAnswers(seen *backend.Seen) {
	if seen.Defined && (l.Mode == shared.Session || l.Session.Changes.May(sqltext.TooLong)) { // its text was not read, so only its tag tells
		l.noteDDL(catalog.Defines)
		l.DDL.concernsFleet = l.DDL.concernsFleet || seen.DefinedCode
	}
	if watch := l.Route.Catalog; watch != nil {
		// No tag says which transaction a COMMIT PREPARED ends. So once one with DDL has been prepared, each is suspect.
		if seen.PreparedTransaction && l.MayChangeCatalog() {
			watch.PreparedDDL.Store(true)
		}
		if seen.CommittedPrepared && watch.PreparedDDL.Load() && watch.Suspect(l.Loop.Now()) {
			watch.Announce(catalogwatch.MayHaveDefined)
		}
	}
	transactionIsOver := seen.Committed || seen.Ready > 0 && !l.InTransaction()
	if transactionIsOver && l.MayChangeCatalog() {
		l.publishDDL()
	}
}

// publishDDL tells the watch and the fleet of a transaction that is over and may have changed the catalog.
func (l *Lease) publishDDL() {
	watch := l.Route.Catalog
	l.DDL.WasPublished = true
	if (l.DDL.hasDropped || l.DDL.hasAlteredTable) && watch != nil {
		watch.Dropped.Add(1)
	}
	if l.DDL.hasAlteredTable && l.DDL.outdatingsSeen != watch.Outdatings() {
		// Another client's DDL may have created an event trigger since the ALTER TABLE was judged.
		l.DDL.certainty = certainDDL
		l.DDL.concernsFleet = true
	}
	hasOutdated := l.DDL.certainty == possibleDDL && watch.Suspect(l.Loop.Now())
	if l.DDL.certainty == certainDDL {
		watch.Outdate()
		hasOutdated = true
	}
	if hasOutdated {
		l.DDL.outdatingsSeen++
	}
	watch.Announce(l.ddlForFleet(hasOutdated))
	if l.Server.Idle() { // otherwise the DDL may belong to a later transaction of the same pipeline
		l.DDL.certainty = noDDL
		l.DDL.hasDropped = false
		l.DDL.hasAlteredTable = false
		l.DDL.concernsFleet = false
		l.DDL.countIn(nil)
	}
}

// ddlForFleet is what the other members need to know of that transaction.
func (l *Lease) ddlForFleet(hasOutdated bool) (ddl catalogwatch.DDL) {
	switch {
	case l.DDL.concernsFleet:
		ddl = catalogwatch.Defined
	case hasOutdated:
		ddl = catalogwatch.MayHaveDefined
	}
	if l.DDL.hasAlteredTable || l.DDL.hasDropped && l.Route.PrepareUnnamed {
		ddl |= catalogwatch.Dropped
	}
	return ddl
}

// overtakenByDDL reports, once, whether another client has committed DDL since this lease's statements were judged. A statement that
// has waited for a migration's lock fires the trigger which that migration has made.
//
// Its answer may even arrive before the migration's own. An inspection for every transaction that ends while some DDL is open would go
// on for as long as an index is built, so such transactions only get the cheap reset of their settings.
func (l *Lease) overtakenByDDL() bool {
	watch := l.Route.Catalog
	if watch == nil || l.Route.Isolation == shared.IsolateText {
		return false
	}
	if watch.Defining.Load() > 0 {
		l.Leftovers.Residue |= backend.UnlistedSettings
	}
	seenBefore := l.DDL.outdatingsSeen
	l.DDL.outdatingsSeen = watch.Outdatings()
	return l.DDL.outdatingsSeen != seenBefore
}
