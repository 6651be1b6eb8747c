package prepared

import "fencepost/internal/sqltext"

// The meaning of SQL depends on the session that parses it. SELECT '01/02/2030'::date is a day in January or in February, depending on
// DateStyle, and the prepared statement keeps that day. This file follows that state of the session, so that a client never binds a
// statement which the server has parsed in another state.

// Reading identifies the state of a session in which the server interprets SQL. A statement is used only under the Reading of its
// Parse. Even a Bind under another one could change its meaning for good, because the server may analyse it again at any Bind.
//
// The numbers come from Store.Clock, a counter, so that no two states get the same one.
type Reading struct {
	// Values are those of the settings in sqltext.Interpreting, such as DateStyle and TimeZone. The planner's settings are among
	// them too, because a prepared statement keeps its generic plan when they change.
	Values string
	// Change is 0 unless the client has sent a SET or DDL whose effect Values does not show yet. From then on it gets a new number
	// after every statement that may have changed that state again, or rolled it back.
	Change uint64
	// Call is 0 until the transaction calls a function that may change settings or run DDL. It then keeps one number until the
	// transaction ends.
	Call uint64
}

// readingOf is the Reading under which st would be parsed now. A function call does not count for a Steady text, which means the same
// under all settings. The exception is a connection that has had temporary objects: the function may have made a temporary table that
// hides one which the text names, and the server would not notice.
func (c *Cache) readingOf(st *Statement) Reading {
	r := c.reading
	if st.facts.Is(sqltext.Steady) && !c.hadTemporarySchema {
		r.Call = 0
	}
	return r
}

// NoteChangeOfMeaning notes a statement, such as SET DateStyle, that may change how the server interprets later SQL.
func (c *Cache) NoteChangeOfMeaning() {
	c.reading.Change = c.store.Clock.Add(1)
	c.batch = c.Conversation.Batch()
}

// NotePossibleRollback notes a statement that may undo such a change, by ending the transaction or going back to a savepoint.
func (c *Cache) NotePossibleRollback() {
	if c.reading.Change != 0 {
		c.NoteChangeOfMeaning()
	}
}

// checkReading accounts for the Syncs since the last statement, which Conversation.Batch counts. Outside a transaction block each Sync ends
// a transaction, and so may undo a change.
func (c *Cache) checkReading() {
	if c.reading.Change != 0 && c.batch != c.Conversation.Batch() {
		c.batch = c.Conversation.Batch()
		if !c.Conversation.InBlock() {
			c.NoteChangeOfMeaning()
		}
	}
}

// NoteFunctionCall notes a call of a function that may change settings or run DDL. To treat it as a change of meaning would cost every
// later statement a Parse. So only the first call in a transaction counts, and NoteTransactionsEnded deals with DDL that is rolled back.
func (c *Cache) NoteFunctionCall() {
	if c.reading.Call == 0 {
		c.reading.Call = c.store.Clock.Add(1)
	}
}

// NoteSettingsAreKnown notes that Values tell the whole state of the session again, because the client's transaction is over and
// Fencepost has queried the settings that it may have changed.
func (c *Cache) NoteSettingsAreKnown() { c.reading.Change = 0 }

// NoteTransactionsEnded notes the end of the client's transactions. allCommitted says that nothing was rolled back, not even to a
// savepoint. Otherwise a statement may refer to an object that a function had made and that is gone again. It is not recorded which
// statements came after the call, so all that this client has used are parsed again.
func (c *Cache) NoteTransactionsEnded(allCommitted bool) {
	if c.reading.Call != 0 && !allCommitted {
		for e := c.oldest; e != nil; e = e.newer {
			usedInThisLease := e.held == c.held
			e.distrusted = e.distrusted || usedInThisLease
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
