package prepared

import "time"

// cacheEntry is one prepared statement on a server connection. A text has several entries, linked by nextSameText, if the Parses of
// different clients have resolved it to different shapes.
type cacheEntry struct {
	name            string
	statement       *Statement
	shape           *shape
	parseContext    ParseContext
	parseClock      uint64 // the Store's Clock at the entry's Parse
	leaseStartClock uint64 // the Store's Clock before the lease of that Parse began
	lastUsedLease   uint32 // the number of the lease that used the entry last

	// Only for an auto-prepared statement: Now and DDLGeneration from the AutoPrepareContext of its Parse.
	parsedAt      time.Time
	ddlGeneration uint64
	// bindsLeft is how many more Binds an auto-prepared statement may serve.
	bindsLeft int

	isCached    bool // the entry is in the entryLRU
	mustReparse bool // the entry must not serve any further Bind

	nextSameText, newer, older *cacheEntry
}

// entryLRU holds the cache entries of one server connection, indexed by Statement and ordered by last use. Each entry holds a reference to
// its Statement.
type entryLRU struct {
	byStatement    map[*Statement]*cacheEntry // the first entry of each nextSameText list
	newest, oldest *cacheEntry
	count, bytes   int
}

func (l *entryLRU) add(e *cacheEntry) {
	if l.byStatement == nil {
		l.byStatement = map[*Statement]*cacheEntry{}
	}
	e.isCached = true
	e.nextSameText = l.byStatement[e.statement]
	l.byStatement[e.statement] = e
	e.statement.refs++
	l.count++
	l.bytes += e.statement.size()
	l.pushNewest(e)
}

func (l *entryLRU) remove(e *cacheEntry, from *Store) {
	if !e.isCached {
		return
	}
	switch before := l.byStatement[e.statement]; {
	case before != e:
		for before.nextSameText != e {
			before = before.nextSameText
		}
		before.nextSameText = e.nextSameText
	case e.nextSameText != nil:
		l.byStatement[e.statement] = e.nextSameText
	default:
		delete(l.byStatement, e.statement)
	}
	l.count--
	l.bytes -= e.statement.size()
	l.unlink(e)
	e.isCached = false
	e.nextSameText = nil
	e.newer = nil
	e.older = nil
	from.release(e.statement)
}

// replaceStatements replaces the Statement of each entry with the result of instead, and rebuilds the index.
func (l *entryLRU) replaceStatements(instead func(*Statement) *Statement) {
	clear(l.byStatement)
	for e := l.oldest; e != nil; e = e.newer {
		e.statement = instead(e.statement)
		e.nextSameText, l.byStatement[e.statement] = l.byStatement[e.statement], e
	}
}

func (l *entryLRU) pushNewest(e *cacheEntry) {
	e.older = l.newest
	e.newer = nil
	if l.newest != nil {
		l.newest.newer = e
	} else {
		l.oldest = e
	}
	l.newest = e
}

func (l *entryLRU) unlink(e *cacheEntry) {
	if e.newer != nil {
		e.newer.older = e.older
	} else {
		l.newest = e.older
	}
	if e.older != nil {
		e.older.newer = e.newer
	} else {
		l.oldest = e.newer
	}
}
