// Package ownsql has the statements that make Fencepost's own queries independent of the defaults of a server, a database or a role
// (docs/dev/decisions/0070-own-queries-ignore-defaults.md). It is pure.
//
// They are SQL and not startup parameters, because another pooler in between may refuse those. They travel in the same message or
// batch as the query, so they cost no round trip. Except for SessionSettings, their effect ends with the query's transaction, so a
// client that gets the connection afterwards sees nothing of them. None of them returns a row.
//
// The queries themselves must name the schema of each function, operator, type, collation and relation, or set search_path. NULLIF, IN,
// CASE x WHEN, IS DISTINCT FROM, BETWEEN, LIKE and USING look their operators up in search_path, so they need CatalogOnly. The queries must
// not use backslashes in plain literals, and must not return dates, intervals, floating-point numbers or bytea as text.
package ownsql

import (
	"fmt"
	"slices"
	"strings"
)

// Setting is the name and the value of a setting. Neither may contain a quote or a backslash.
type Setting struct{ Name, Value string }

// neutral are the settings that can make a correct query fail or take long, with values that cannot.
var neutral = []Setting{
	{"statement_timeout", "0"},
	{"lock_timeout", "0"},
	{"client_min_messages", "warning"}, // a server announces its crash by a warning
	{"jit", "off"},
	{"max_parallel_workers_per_gather", "0"}, // this also disables debug_parallel_query
}

// transactionTimeout is separate from neutral, because PostgreSQL has it only from version 17 on, and SET fails for an unknown name.
var transactionTimeout = Setting{"transaction_timeout", "0"}

// ReadCommitted must be the first statement of its transaction that could take a snapshot. If the default is SERIALIZABLE, a standby
// refuses nearly every statement, and with READ ONLY and DEFERRABLE a primary makes it wait for other transactions.
const ReadCommitted = "SET transaction_isolation = 'read committed'"

// LoginRole gives the rest of the transaction the privileges of the user that has logged in.
const LoginRole = "SET LOCAL ROLE NONE"

// CatalogOnly keeps users' objects from hiding those of pg_catalog for the rest of the transaction.
const CatalogOnly = "SET LOCAL search_path = pg_catalog, pg_temp"

// Prologue goes in front of a query in the same Query message, outside a transaction block. It ends with a semicolon.
var Prologue = ReadCommitted + ";" + Limits + LoginRole + ";"

// Limits is LimitStatements as one text that ends with a semicolon.
var Limits = strings.Join(LimitStatements(), ";") + ";"

// LimitsInBatch does the same as Limits in one statement. It is for a batch of the extended protocol outside a transaction block, where
// SET LOCAL would put a warning into the server's log.
var LimitsInBatch = setConfig(append(slices.Clone(neutral), transactionTimeout), "true", true)

// LimitStatements lift time limits and switch off what makes a small query slow, until the transaction ends. They need a transaction
// block, or a Query message with several statements.
func LimitStatements() []string {
	var statements []string
	for _, s := range neutral {
		statements = append(statements, fmt.Sprintf("SET LOCAL %s = '%s'", s.Name, s.Value))
	}
	// This runs before every fence, so it is written to be cheaper to plan than setConfig.
	const liftTransactionTimeout = `SELECT WHERE CASE WHEN pg_catalog.current_setting('transaction_timeout', true) OPERATOR(pg_catalog.<>) '0'` +
		` THEN pg_catalog.set_config('transaction_timeout', '0', true) IS NULL END`
	return append(statements, liftTransactionTimeout)
}

// SessionSettings is one statement that does the same as Limits for the rest of the session, lifts idle_session_timeout, and applies more.
// It is for a connection that no client will ever get. pid is the process that the server named at login. If another process runs the
// statement, a pooler is in between whose connections are shared, and nothing is changed.
func SessionSettings(pid uint32, more ...Setting) string {
	settings := slices.Concat(neutral, []Setting{transactionTimeout, {"idle_session_timeout", "0"}}, more)
	direct := fmt.Sprintf("pg_catalog.pg_backend_pid() OPERATOR(pg_catalog.=) %d", pid)
	return setConfig(settings, direct, false)
}

// AppliesSettings reports whether a statement is one of SessionSettings or LimitsInBatch.
func AppliesSettings(statement string) bool { return strings.HasPrefix(statement, setConfigHead) }

const setConfigHead = "SELECT FROM (VALUES "

// setConfig is a statement that applies those of the settings that the server has, if a condition holds. It returns no row.
func setConfig(settings []Setting, condition string, local bool) string {
	rows := make([]string, len(settings))
	for i, s := range settings {
		rows[i] = fmt.Sprintf("('%s', '%s')", s.Name, s.Value)
	}
	return fmt.Sprintf("%s%s) AS s(name, value) WHERE CASE WHEN %s AND pg_catalog.current_setting(name, true) IS NOT NULL"+
		" THEN pg_catalog.set_config(name, value, %t) IS NULL END", setConfigHead, strings.Join(rows, ", "), condition, local)
}
