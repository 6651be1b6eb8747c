package prepared

import "fencepost/internal/sqltext"

// The meaning of SQL depends on the session that parses it. SELECT '01/02/2030'::date is a day in January or in February, depending on
// DateStyle, and the prepared statement keeps that day. This file tracks the session state that affects parsing, so that a client never
// binds a statement which the server has parsed in another state.

// ParseContext identifies the state of a session in which the server interprets SQL. A statement is used only in the ParseContext of its
// Parse. Even a Bind in another context could change the statement's meaning permanently, because the server may analyse it again at any
// Bind.
//
// The IDs come from the counter Store.Clock, so that no two states get the same ID.
type ParseContext struct {
	// SettingValues are the values of the settings in sqltext.ParseTimeSettings, such as DateStyle and TimeZone. They also include the
	// planner's settings, because a prepared statement keeps its generic plan when those settings change.
	SettingValues string
	// ChangeID is 0 unless the client has sent a SET or DDL whose effect SettingValues does not show yet. From then on it gets a new number
	// after every statement that may have changed the session again, or rolled the change back.
	ChangeID uint64
	// FunctionCallID is 0 until the transaction calls a function that may change settings or run DDL. It then keeps one number until the
	// transaction ends.
	FunctionCallID uint64
}

// parseContextFor returns the ParseContext in which st would be parsed now. A function call is ignored for a text that is
// SettingIndependent, which means the same under all settings. The exception is a connection that has had temporary objects. There the
// function may have created a temporary table that hides a table which the text names, and the server would not notice.
func (c *Cache) parseContextFor(st *Statement) ParseContext {
	r := c.reading
	if st.facts.Has(sqltext.SettingIndependent) && !c.hadTemporarySchema {
		r.FunctionCallID = 0
	}
	return r
}

// NoteParseContextChange notes a statement, such as SET DateStyle, that may change how the server interprets later SQL.
func (c *Cache) NoteParseContextChange() {
	c.reading.ChangeID = c.store.Clock.Add(1)
	c.batch = c.Conversation.BatchNumber()
}

// NotePossibleRollback notes a statement that may undo a change of the ParseContext, by ending the transaction or rolling back to a
// savepoint.
func (c *Cache) NotePossibleRollback() {
	if c.reading.ChangeID != 0 {
		c.NoteParseContextChange()
	}
}

// refreshParseContext accounts for the Syncs that were sent since the last statement. Outside a transaction block each Sync ends a
// transaction, and so may undo a change of the ParseContext.
func (c *Cache) refreshParseContext() {
	if c.reading.ChangeID != 0 && c.batch != c.Conversation.BatchNumber() {
		c.batch = c.Conversation.BatchNumber()
		if !c.Conversation.StaysInTransactionBlock() {
			c.NoteParseContextChange()
		}
	}
}

// NoteCallMayChangeContext notes a call of a function that may change settings or run DDL. Treating every call as a change of the ParseContext
// would cost each later statement a Parse. So only the first call in a transaction counts, and NoteTransactionsEnded deals with DDL that is
// rolled back.
func (c *Cache) NoteCallMayChangeContext() {
	if c.reading.FunctionCallID == 0 {
		c.reading.FunctionCallID = c.store.Clock.Add(1)
	}
}

// NoteSettingsAreKnown notes that ParseContext.SettingValues describes the session completely again. Call it when the client's transaction
// is over, and Fencepost has queried the settings that the transaction may have changed.
func (c *Cache) NoteSettingsAreKnown() {
	c.reading.ChangeID = 0
	c.path = searchPath{changedAt: c.store.Clock.Load()}
}

// NoteTransactionsEnded notes the end of the client's transactions. allCommitted says that nothing was rolled back, not even to a
// savepoint. After NoteCallMayChangeContext and a rollback, a statement may refer to an object that the function had created and that is gone
// again. The cache does not record which statements came after the call, so in that case all statements that were used in this lease are
// parsed again.
func (c *Cache) NoteTransactionsEnded(allCommitted bool) {
	if c.reading.FunctionCallID != 0 && !allCommitted {
		for e := c.oldest; e != nil; e = e.newer {
			usedInThisLease := e.lastUsedLease == c.held
			e.mustReparse = e.mustReparse || usedInThisLease
		}
	}
	c.reading.FunctionCallID = 0
}

// InvalidateAll makes the cache close each statement and parse it again before its next use. Call it if the server may have lost a
// statement, or if a temporary object may hide an object that a statement refers to.
func (c *Cache) InvalidateAll() {
	for e := c.oldest; e != nil; e = e.newer {
		e.mustReparse = true
	}
}
