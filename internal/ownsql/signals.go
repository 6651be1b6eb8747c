package ownsql

// SignalPermission returns the OID of the present role, whether it may execute pg_cancel_backend() and pg_terminate_backend(), the
// server's version, and the session's user as the server reports it. It names the functions by their OIDs, which are the same in every
// version, whereas one signature has changed.
const SignalPermission = `SELECT pg_catalog.to_regrole(pg_catalog.quote_ident(CURRENT_USER))::pg_catalog.oid,` +
	` pg_catalog.has_function_privilege(2171::pg_catalog.oid, 'EXECUTE'), pg_catalog.has_function_privilege(2096::pg_catalog.oid, 'EXECUTE'),` +
	` pg_catalog.current_setting('server_version_num'), pg_catalog.current_setting('session_authorization')`
