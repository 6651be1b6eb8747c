package prepared

import "fencepost/internal/sqltext"

// Reading stands for the state of a session in which a server reads a text. A statement serves only under the Reading of its Parse: the
// server analyses it anew when it sees fit, so one that was merely used in another state may have taken its meaning from there.
type Reading struct {
	// Values are those of the settings in sqltext.Interpreting.
	Values string
	// Change is 0 unless the holder has made a state that Values do not show, by settings or by definitions that it has not committed.
	// Then it is another number after everything that may have changed that state, or undone it.
	Change uint64
	// Call is 0 until the holder calls a function, which may change any setting until the transaction ends, and then a number of its own.
	Call uint64
}

// readingOf is the Reading under which st is read now. Most texts mean the same under all settings, but any may name a
// temporary table that a function has made.
func (c *Cache) readingOf(st *Statement) Reading {
	r := c.reading
	if st.facts.Is(sqltext.Steady) && !c.hadTemporarySchema {
		r.Call = 0
	}
	return r
}

// Reinterprets notes a statement that may change how the server reads later texts.
func (c *Cache) Reinterprets() { c.reading.Change, c.batch = c.store.Clock.Add(1), c.Tracker.Batch() }

// MayUndo notes a statement that may end a transaction or go back to a savepoint.
func (c *Cache) MayUndo() {
	if c.reading.Change != 0 {
		c.Reinterprets()
	}
}

// checkReading accounts for the Syncs since the last statement: outside of a block each ends a transaction.
func (c *Cache) checkReading() {
	if c.reading.Change != 0 && c.batch != c.Tracker.Batch() {
		c.batch = c.Tracker.Batch()
		if !c.Tracker.InBlock() {
			c.Reinterprets()
		}
	}
}

// Hides notes a call of a function. It may define things, too, but a Reading for that would cost every statement behind it a Parse: that is
// paid only if the transaction does not commit.
func (c *Cache) Hides() {
	if c.reading.Call == 0 {
		c.reading.Call = c.store.Clock.Add(1)
	}
}

// NoteSettingsAreKnown notes that Values tell the whole state of the session again, because the holder's transaction is over and the server
// has said what it has left.
func (c *Cache) NoteSettingsAreKnown() { c.reading.Change = 0 }

// NoteTransactionsEnded notes the end of the holder's transactions. Unless all of them have committed whole, what was used behind a function
// may mean something that never came to be.
func (c *Cache) NoteTransactionsEnded(whole bool) {
	if c.reading.Call != 0 && !whole {
		for e := c.oldest; e != nil; e = e.newer {
			e.distrusted = e.distrusted || e.held == c.held
		}
	}
	c.reading.Call = 0
}

// Distrust has each statement closed and parsed before its next use: the server may lack it, or a temporary object may have taken a name
// that it refers to.
func (c *Cache) Distrust() {
	for e := c.oldest; e != nil; e = e.newer {
		e.distrusted = true
	}
}
