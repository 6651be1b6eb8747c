// Package state knows what PostgreSQL keeps for a session, and what of it can go from one server connection to another. It is pure.
//
// Changes gather what the texts that a client sends may do (sqltext.Report), and say what to look at when the transaction is over. The
// server is asked then (Question), since only it knows what was rolled back, refused, or done inside of a function. So nothing here
// follows transactions, savepoints or errors.
//
// Settings are the values that a client has, or a server connection was given: equal ones are one and the same. Pins are the
// state that cannot go to another connection, such as a temporary table.
package state
