package frontend

import (
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// knowledge is the catalog by which a client's statements are judged. The Catalog may be nil.
type knowledge struct {
	*catalog.Catalog
	// isTrusted says that the database has no code that the catalog lacks. Of a catalog that is not trusted, only what speaks
	// against a statement counts.
	isTrusted bool
}

func (l *lease) knowledge() knowledge {
	catalogWatch := l.catalogWatch()
	current := catalogWatch.Known(l.loop.Now())
	if current == nil {
		return knowledge{Catalog: catalogWatch.Last()}
	}
	// The client's own transaction sees its DDL before anybody else does.
	return knowledge{Catalog: current, isTrusted: !l.route.AlwaysIsolate && l.ddl.certainty != certainDDL}
}

// widen returns all that a statement may do, given the reach that the catalog has found for it.
func (k knowledge) widen(found catalog.Reach, facts sqltext.Facts) catalog.Reach {
	switch facts.Kind {
	case sqltext.Empty, sqltext.Show, sqltext.Set, sqltext.Begin, sqltext.Rollback:
		return catalog.Reach{}
	case sqltext.Commit: // the deferred triggers that it runs were counted with their statements
		return catalog.Reach{}
	}
	if !k.isTrusted {
		found.Add(k.reachOfUnknownCode())
	}
	return found
}

// reachOfUnknownCode is the reach of code that the catalog may lack.
func (k knowledge) reachOfUnknownCode() catalog.Reach {
	return catalog.Reach{Does: catalog.Opaque | catalog.Folds | catalog.Draws, Settings: k.All().Settings}
}

// reachOfUnread is the reach of a text that is too long to be read: that of all code in the database. It leaves out the effects that
// would refuse the statement or pin its client on a mere guess.
func (k knowledge) reachOfUnread() catalog.Reach {
	const tooHarsh = catalog.ReadsSequences | catalog.Sticks | catalog.SetsComputed
	all := k.All()
	return catalog.Reach{Does: all.Does&^tooHarsh | catalog.Opaque | catalog.Draws, Settings: all.Settings}
}
