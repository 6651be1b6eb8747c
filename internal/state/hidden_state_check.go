package state

// Code that Fencepost cannot read may leave state that no reset removes. This file has the queries that ask the server for such state, as
// far as it can show it (docs/dev/decisions/0142-asking-for-hidden-state.md). They return a row only if the connection must not go to
// another client. Its first column is one of these kinds.
const (
	hiddenStateRow = "h" // the session has hidden state
	uncheckableRow = "u" // the session may have hidden state, but this connection cannot be checked
)

const dblinkCursorName = InternalStatementPrefix + "dblink"

// TemporarySlotsQuery returns a row for each temporary replication slot of the session.
const TemporarySlotsQuery = `SELECT '` + hiddenStateRow + `', NULL, NULL FROM pg_catalog.pg_get_replication_slots() AS s` +
	` WHERE s.temporary AND s.active_pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()`

// NewExtensionsQuery returns a query with a row for each extension that is not among knownOIDs, which is the text of an array. The checks
// of a connection are chosen at its login, so they do not cover an extension that was created later.
func NewExtensionsQuery(knownOIDs string) string {
	return `SELECT '` + uncheckableRow + `', NULL, NULL FROM pg_catalog.pg_extension AS e` +
		` WHERE e.oid OPERATOR(pg_catalog.<>) ALL (` + quoteLiteralList([]string{knownOIDs}) + `::pg_catalog.oid[])`
}

// LoadedFDWQuery returns a row if the session has loaded postgres_fdw. It is for a server that hides its extensions, where DisconnectFDWSQL
// cannot work.
const LoadedFDWQuery = `SELECT '` + uncheckableRow + `', NULL, NULL WHERE ` + hasLoadedFDWSQL

// DblinkStatements are two statements for one transaction, which return a row if the session has a connection of dblink.
//
// dblink_get_connections() lists only the named connections. The unnamed one shows only when it is used: an empty query changes nothing on
// the remote server, and fails with a particular SQLSTATE if there is no connection. A DO block catches that error, and finds the
// extension's schema. It returns its result through a cursor.
var DblinkStatements = []string{
	`DO $$DECLARE result pg_catalog.refcursor := '` + dblinkCursorName + `'; kind pg_catalog.text; home pg_catalog.regnamespace; BEGIN BEGIN` +
		` SELECT extnamespace INTO home FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'dblink';` +
		` IF FOUND THEN EXECUTE pg_catalog.format('SELECT CASE WHEN %1$s.dblink_get_connections() IS NULL` +
		` THEN %1$s.dblink_exec(''''::pg_catalog.text, false) END', home); kind := '` + hiddenStateRow + `'; END IF;` +
		` EXCEPTION WHEN connection_does_not_exist THEN NULL; WHEN OTHERS THEN kind := '` + uncheckableRow + `'; END;` +
		` OPEN result FOR SELECT kind, NULL, NULL WHERE kind IS NOT NULL; END$$`,
	`FETCH ALL FROM ` + dblinkCursorName,
}

// ShowsUncheckableSession reports whether a row of this file's queries says that the check could not run.
func ShowsUncheckableSession(row [][]byte) bool {
	return len(row) > 0 && string(row[0]) == uncheckableRow
}

// LeaveRoleQuery gives the rest of a transaction the privileges of the user that has logged in, for whom the checks were chosen. Unlike SET
// LOCAL it causes no warning in a batch. It leaves a session without a role alone, because PostgreSQL 12 and 13 would report is_superuser.
const LeaveRoleQuery = `SELECT pg_catalog.set_config('role', 'none', true) WHERE CURRENT_USER OPERATOR(pg_catalog.<>) SESSION_USER`
