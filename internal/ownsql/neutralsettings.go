// Package ownsql has the statements that make Fencepost's internal queries independent of the defaults of a server, a database or a role
// (docs/dev/decisions/0070-own-queries-ignore-defaults.md). It is pure.
//
// The settings are made by SQL statements and not by startup parameters, because another pooler in between may refuse such parameters. The
// statements travel in the same message or batch as the query, so they cost no round trip. Except for SessionSetupQuery, their effect ends
// with the query's transaction, so a client that gets the connection afterwards is not affected. None of these statements returns a row.
//
// The internal queries themselves must name the schema of each function, operator, type, collation and relation, or set search_path.
// NULLIF, IN, CASE x WHEN, IS DISTINCT FROM, BETWEEN, LIKE and USING look their operators up in search_path, so they need
// SetSafeSearchPath. The queries must not use backslashes in plain literals, and must not return dates, intervals, floating-point numbers
// or bytea as text.
package ownsql

import (
	"fmt"
	"slices"
	"strings"
)

// Setting is the name and the value of a setting. Neither may contain a quote or a backslash.
type Setting struct{ Name, Value string }

// neutralSettings lists the settings that can make a correct query fail or run slowly, each with a harmless value.
var neutralSettings = []Setting{
	{"statement_timeout", "0"},
	{"lock_timeout", "0"},
	{"client_min_messages", "warning"}, // a server announces its crash by a warning
	{"jit", "off"},
	{"max_parallel_workers_per_gather", "0"}, // this also disables debug_parallel_query
}

// transactionTimeout is separate from neutralSettings, because PostgreSQL has it only from version 17 on, and SET fails for an unknown
// name.
var transactionTimeout = Setting{"transaction_timeout", "0"}

// SetReadCommitted overrides the default isolation level. It must come before any statement of its transaction that could take a snapshot.
// If the default is SERIALIZABLE, a standby refuses nearly every statement. If the transaction is also READ ONLY and DEFERRABLE, a primary
// makes it wait for other transactions.
const SetReadCommitted = "SET transaction_isolation = 'read committed'"

// SetLoginRole gives the rest of the transaction the privileges of the user that has logged in.
const SetLoginRole = "SET LOCAL ROLE NONE"

// SetSafeSearchPath keeps users' objects from hiding those of pg_catalog for the rest of the transaction.
const SetSafeSearchPath = "SET LOCAL search_path = pg_catalog, pg_temp"

// Prologue combines SetReadCommitted, DisableTimeouts and SetLoginRole. It goes in front of an internal query in the same Query message,
// outside a transaction block. It ends with a semicolon.
var Prologue = SetReadCommitted + ";" + DisableTimeouts + SetLoginRole + ";"

// DisableTimeouts is DisableTimeoutsStatements as one text that ends with a semicolon.
var DisableTimeouts = strings.Join(DisableTimeoutsStatements(), ";") + ";"

// DisableTimeoutsInBatch does the same as DisableTimeouts in one statement. It is for a batch of the extended protocol outside a
// transaction block, where SET LOCAL would put a warning into the server's log.
var DisableTimeoutsInBatch = setConfigQuery(append(slices.Clone(neutralSettings), transactionTimeout), "true", true)

// DisableTimeoutsStatements returns statements that disable time limits, and the features that slow a small query down, until the
// transaction ends. The statements need a transaction block, or a Query message with several statements.
func DisableTimeoutsStatements() []string {
	var statements []string
	for _, s := range neutralSettings {
		statements = append(statements, fmt.Sprintf("SET LOCAL %s = '%s'", s.Name, s.Value))
	}
	// This runs before every fence, so it is written to be cheaper to plan than setConfigQuery.
	const liftTransactionTimeout = `SELECT WHERE CASE WHEN pg_catalog.current_setting('transaction_timeout', true) OPERATOR(pg_catalog.<>) '0'` +
		` THEN pg_catalog.set_config('transaction_timeout', '0', true) IS NULL END`
	return append(statements, liftTransactionTimeout)
}

// SessionSetupQuery returns one statement that does the same as DisableTimeouts for the rest of the session. It also disables
// idle_session_timeout and applies any further settings that are passed. It is for a connection that no client will ever get.
//
// pid is the process ID that the server reported at login. If another process runs the statement, a pooler with shared connections is in
// between, and the statement changes nothing.
func SessionSetupQuery(pid uint32, more ...Setting) string {
	settings := slices.Concat(neutralSettings, []Setting{transactionTimeout, {"idle_session_timeout", "0"}}, more)
	direct := fmt.Sprintf("pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.=) %d", pid)
	return setConfigQuery(settings, direct, false)
}

// IsOwnSetupStatement reports whether a statement is DisableTimeoutsInBatch or a result of SessionSetupQuery.
func IsOwnSetupStatement(statement string) bool { return strings.HasPrefix(statement, setConfigPrefix) }

const setConfigPrefix = "SELECT FROM (VALUES "

// setConfigQuery returns a statement that applies the settings if the SQL condition holds. It skips settings that the server does not know.
// The statement returns no row.
func setConfigQuery(settings []Setting, condition string, local bool) string {
	rows := make([]string, len(settings))
	for i, s := range settings {
		rows[i] = fmt.Sprintf("('%s', '%s')", s.Name, s.Value)
	}
	return fmt.Sprintf("%s%s) AS s(name, value) WHERE CASE WHEN %s AND pg_catalog.current_setting(name, true) IS NOT NULL"+
		" THEN pg_catalog.set_config(name, value, %t) IS NULL END", setConfigPrefix, strings.Join(rows, ", "), condition, local)
}
