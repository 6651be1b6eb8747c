package pgerr

import (
	"cmp"
	"strings"
)

// This file describes servers' errors with fixed texts. Unlike a server's own message, a fixed text may be sent to other members of the
// fleet.

// OriginConnection is the server connection on which an error arose.
type OriginConnection struct {
	Host, Application string
	// ServerCode is the SQLSTATE that the server sent, if any. The client may get a different SQLSTATE.
	ServerCode string
}

// condition gives a name and a remedy to the errors whose SQLSTATE begins with code and whose message contains phrase.
type condition struct{ code, phrase, name, remedy string }

const (
	forRecoveryConflict = "Run these queries on the primary, or set hot_standby_feedback = on or a higher max_standby_streaming_delay on the standbys. " +
		"Feedback can bloat the primary's tables, and does not help against locks. A higher delay lets the standbys lag."
	forSerialization = "Have the application retry these transactions, and run fewer of them on the same rows at once."
	forMissingObject = "Check whether a migration is missing, or has removed what the application still uses. Also check its database and search_path."
	forSlowStatement = "Look at the statement's plan with EXPLAIN and for locks in pg_stat_activity, and check whether the time limit was lowered."
	forBadStatement  = "Check what has changed in the application, its input or the schema, and correct it or roll it back."
	readServerLog    = "Read the server's log, which has the whole error."
)

// conditions is searched in order. A translated message may lack the phrase, so each code also has a row without a phrase.
var conditions = []condition{
	{SerializationFailure, "conflict with recovery", "a recovery conflict on a standby", forRecoveryConflict},
	{SerializationFailure, "could not serialize", "a serialization failure", forSerialization},
	{SerializationFailure, "", "a serialization failure or a recovery conflict", forSerialization + " If the server is a standby: " + forRecoveryConflict},
	{DeadlockDetected, "conflict with recovery", "a recovery conflict on a standby", forRecoveryConflict},
	{DeadlockDetected, "", "a deadlock", "Find both statements in the server's log. Have the applications take their locks in the same order, and retry."},
	{QueryCanceled, "statement timeout", "the server's statement_timeout", forSlowStatement},
	{QueryCanceled, "", "a cancel request or a timeout", forSlowStatement},
	{LockNotAvailable, "", "lock_timeout or NOWAIT", "Find who holds the lock in pg_locks and pg_stat_activity on that server, and have that transaction finish."},
	{IdleInTransactionTimeout, "", "the server's idle_in_transaction_session_timeout",
		"Have the application commit before it does other work, or raise that timeout for its role."},
	{TransactionTimeout, "", "the server's transaction_timeout", "Have the application commit sooner, or raise that timeout for its role."},
	{IdleSessionTimeout, "", "the server's idle_session_timeout", "Turn that timeout off for the role, or have the application close idle connections sooner."},
	{AdminShutdown, "", "ended by an administrator or a shutdown",
		"See in the server's log whether it was shut down. If not, find the person or the job that calls pg_terminate_backend()."},
	{ReadOnlyTransaction, "", "a write in a read-only transaction",
		"If the server is a standby, have the application send its writes to the primary. Otherwise check default_transaction_read_only " +
			"of the role and the database, and the driver's read-only mode. Promote nothing."},
	{InFailedTransaction, "", "its transaction has already failed", "Find the transaction's first error in the server's log. Have the application roll back after an error."},
	{InsufficientPrivilege, "", "permission denied", "Check whether a migration has changed a privilege, an owner or a row security policy. Grant the role what it should have."},
	{"42P01", "", "a missing table", forMissingObject},
	{"42703", "", "a missing column", forMissingObject},
	{"42883", "", "a missing function or operator", forMissingObject},
	{InvalidStatementName, "", "a missing prepared statement",
		"Check that max_prepared_statements is not 0, and that the application does not deallocate statements which its driver still uses."},
	{"23502", "", "a violated not-null constraint", forBadStatement},
	{"23503", "", "a violated foreign key", forBadStatement},
	{"23505", "", "a duplicate key", "Check whether the application repeats its inserts, or the key's sequence is lower than the table's highest value."},
	{"2200H", "", "an exhausted sequence", "Find it in pg_sequences, and raise its limit with ALTER SEQUENCE. Do not restart it. " +
		"Its column may need the type bigint, and that change locks and rewrites the table."},
	{"22003", "", "a number out of range", "Check the application's values, and in pg_sequences whether a sequence has outgrown its integer column."},
	{"53400", "temp_file_limit", "the server's temp_file_limit",
		"Look for a large sort or hash in the statement's plan with EXPLAIN. Raise temp_file_limit only if the disk has room."},
	{"53400", "", "a configured limit, such as temp_file_limit", ""},
	{"53200", "out of shared memory", "the server's lock table is probably full",
		"Find the transactions with the most rows in pg_locks, and have them take fewer locks. Raising max_locks_per_transaction needs a restart of PostgreSQL."},
	{"53200", "", "the server is out of memory", ""},
	{"53100", "", "the server's disk is full", ""},
	{"58030", "", "an I/O error", ""},
	{"XX001", "", "damaged data", ""},
	{"XX002", "", "a damaged index", ""},

	// The classes are from Appendix A of PostgreSQL's manual.
	{"08", "", "a connection or protocol error", ""},
	{"0A", "", "an unsupported feature", forBadStatement},
	{"21", "", "too many rows", forBadStatement},
	{"22", "", "an invalid value", forBadStatement},
	{"23", "", "a violated constraint", forBadStatement},
	{"25", "", "an invalid transaction state", forBadStatement},
	{"28", "", "a refused authorization", ""},
	{"34", "", "a missing cursor", forBadStatement},
	{"3D", "", "a missing database", ""},
	{"3F", "", "a missing schema", forMissingObject},
	{"40", "", "a transaction was rolled back", ""},
	{"42", "", "a syntax error or an invalid name", forBadStatement},
	{"53", "", "insufficient resources", ""},
	{"54", "", "a limit of PostgreSQL", forBadStatement},
	{"55", "", "an object is not in the required state", ""},
	{"57", "", "an operator's intervention or a crash", ""},
	{"58", "", "an error of the server's operating system", ""},
	{"HV", "", "an error of a foreign data wrapper", ""},
	{"P0", "", "an error raised in PL/pgSQL", ""},
	{"XX", "", "an internal error of PostgreSQL", ""},
}

// ConditionAndRemedy returns a name for a server's error, and advice on what to do first. The message only selects among fixed texts, and
// is never quoted. Both results are empty for an invalid code.
func ConditionAndRemedy(code, message string) (name, remedy string) {
	if !ValidCode(code) {
		return "", ""
	}
	for _, c := range conditions {
		if strings.HasPrefix(code, c.code) && strings.Contains(message, c.phrase) {
			return c.name, cmp.Or(c.remedy, serverFaultAdvice[code], readServerLog)
		}
	}
	return "SQLSTATE class " + code[:2], readServerLog
}

// MinSuccessesPerError returns how many successes a healthy statement is expected to have, at least, for each failure with the given error.
// For example, 100 means that more than one such error in 100 successes suggests a broken statement. It returns 0 for errors that
// applications provoke on purpose, and for errors that drivers retry after a migration.
func MinSuccessesPerError(code, message string) int32 {
	const sometimes, hardlyEver = 10, 100
	if strings.Contains(message, "conflict with recovery") || strings.Contains(message, " timeout") {
		return hardlyEver
	}
	switch code {
	case "23505", "0A000", "P0001", QueryCanceled, LockNotAvailable, AdminShutdown:
		return 0
	case SerializationFailure:
		return sometimes
	}
	switch code[:min(len(code), 2)] {
	case "22", "23", "P0":
		return sometimes
	}
	return hardlyEver
}
