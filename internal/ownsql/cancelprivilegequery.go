package ownsql

// CancelPermissionQuery returns the OID of the current role, whether that role may execute pg_cancel_backend() and pg_terminate_backend(),
// the server's version, and the session's user as the server reports it. The query identifies the two functions by their OIDs, because the
// OIDs are the same in every version of PostgreSQL, whereas one of the signatures has changed.
const CancelPermissionQuery = `SELECT pg_catalog.to_regrole(pg_catalog.quote_ident(CURRENT_USER))::pg_catalog.oid,` +
	` pg_catalog.has_function_privilege(2171::pg_catalog.oid, 'EXECUTE'), pg_catalog.has_function_privilege(2096::pg_catalog.oid, 'EXECUTE'),` +
	` pg_catalog.current_setting('server_version_num'), pg_catalog.current_setting('session_authorization')`

// PreparedBySQLQuery returns a row without columns if SQL's PREPARE has made the prepared statement whose name is $1.
const PreparedBySQLQuery = `SELECT FROM pg_catalog.pg_prepared_statement() AS s WHERE s.from_sql AND s.name OPERATOR(pg_catalog.=) $1::pg_catalog.name`
