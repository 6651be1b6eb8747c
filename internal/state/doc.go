// Package state describes the state that PostgreSQL keeps for a session, and which of that state can move from one server connection to
// another. The package is pure.
//
// PossibleChanges collects the effects that a client's statements may have (sqltext.SessionReport). When the transaction is over, it builds
// an Inspection, which asks the server for the actual state. Only the server knows what was rolled back, refused, or done inside a
// function. Nothing in this package therefore tracks transactions, savepoints or errors.
//
// Settings are the values that a client has, or that a server connection was given. They are interned, so equal Settings are identical.
// Pins are the state that cannot move to another connection, such as a temporary table.
package state
