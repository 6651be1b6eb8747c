package frontend

import (
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// A harmless-looking statement can run functions, triggers and defaults that change the session. What it can do in that way is called its
// reach. The catalog is Fencepost's copy of a database's code, and it gives the reach of a statement. This file decides how far the
// catalog is believed, and what is assumed where it is not.

// knowledge is the catalog by which a client's statements are judged. The Catalog may be nil, and its methods allow for that.
type knowledge struct {
	*catalog.Catalog
	// isTrusted says that the database has no code that the catalog lacks. A catalog that is not trusted can still show that a statement
	// changes the session, but not that it is harmless.
	isTrusted bool
}

func (l *lease) knowledge() knowledge {
	catalogWatch := l.catalogWatch()
	current := catalogWatch.Known(l.loop.Now())
	if current == nil { // the last catalog, if there is one, is out of date
		return knowledge{Catalog: catalogWatch.Last()}
	}
	// A transaction that has run DDL sees code that is in no catalog yet. A call of a function that merely has DDL in its body does
	// not end the trust, because most calls of such a function do not run that DDL.
	seesOwnDDL := l.ddl.certainty == certainDDL
	// With AlwaysIsolate the operator has asked that every statement be taken to run unknown code.
	return knowledge{Catalog: current, isTrusted: !seesOwnDDL && !l.route.AlwaysIsolate}
}

// possibleReach returns all that a statement may do through code, given the reach that the catalog has found for it.
func (k knowledge) possibleReach(found catalog.Reach, facts sqltext.Facts) catalog.Reach {
	switch facts.Kind {
	case sqltext.Empty, sqltext.Show, sqltext.Set, sqltext.Begin, sqltext.Rollback:
		// These run no code of the database. What a SET itself does is in its text, and effects.go notes that.
		return catalog.Reach{}
	case sqltext.Commit: // the deferred triggers that it runs were counted with their statements
		return catalog.Reach{}
	}
	if !k.isTrusted {
		found.Add(k.reachOfUnknownCode())
	}
	return found
}

// These effects are assumed where Fencepost cannot see what runs. Each costs at most a query that checks or cleans the session.
const (
	// runsUnreadableCode has the session inspected after the transaction.
	runsUnreadableCode = catalog.Opaque
	// callsNextval has the values of currval() and lastval() removed before another client can ask for them.
	callsNextval = catalog.Draws
	// putsSessionIntoPlans stands for an IMMUTABLE function that reads a setting. PostgreSQL may keep its result in a cached plan,
	// so the plans are discarded before another client gets the connection.
	putsSessionIntoPlans = catalog.Folds
)

// reachOfUnknownCode is the reach of code that the catalog may lack. PostgreSQL cannot list custom settings such as app.tenant, so the
// inspection has to ask for them by name. The best guess is the names that the known code uses.
func (k knowledge) reachOfUnknownCode() catalog.Reach {
	return catalog.Reach{Does: runsUnreadableCode | callsNextval | putsSessionIntoPlans, Settings: k.All().Settings}
}

// unknownSequence stands for whatever an unread text calls nextval() through, so that its client keeps the connection for lastval().
// The catalog's own numbers are odd.
const unknownSequence = 2

// reachOfTooLongText is the reach of a statement whose text is too long to be read. It may call any code in the database.
func (k knowledge) reachOfTooLongText() catalog.Reach {
	// These are left out, because they would harm the client on a mere guess. A statement that may call currval() can be refused. The
	// other two stand for state that no query shows, which ties the client to its connection.
	const tooHarsh = catalog.ReadsSequences | catalog.Sticks | catalog.SetsComputed
	allCode := k.All()
	effects := allCode.Does &^ tooHarsh
	return catalog.Reach{Does: effects | runsUnreadableCode | callsNextval, Sequence: unknownSequence, Settings: allCode.Settings}
}
