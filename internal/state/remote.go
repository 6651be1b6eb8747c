package state

// CloseRemoteSessions is the SQL that closes the connections which postgres_fdw keeps for a session. The function for that is in the
// extension's schema, so it takes dynamic SQL. It fails with version 1.0 of the extension, where a function of that name could be anybody's.
// From ShowsLoadedFDWFrom on, it does nothing in a session that has never loaded the extension.
const CloseRemoteSessions = `DO $$DECLARE e pg_catalog.record; BEGIN` +
	` IF pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog.>=) 150000` +
	` AND pg_catalog.current_setting('postgres_fdw.application_name', true) IS NULL THEN RETURN; END IF;` +
	` FOR e IN SELECT extnamespace, extversion FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'postgres_fdw' LOOP` +
	` IF e.extversion OPERATOR(pg_catalog.=) '1.0' THEN` +
	` RAISE 'Fencepost cannot close the connections of postgres_fdw 1.0' USING HINT = 'Run ALTER EXTENSION postgres_fdw UPDATE.'; END IF;` +
	` EXECUTE pg_catalog.format('SELECT %s.postgres_fdw_disconnect_all()', e.extnamespace::pg_catalog.regnamespace);` +
	` END LOOP; END$$`

// CloseRemoteSessionsFrom is the first version of PostgreSQL that has that function.
const CloseRemoteSessionsFrom = 14

// ShowsLoadedFDWFrom is the first version of PostgreSQL that can return remoteSessionsRow.
const ShowsLoadedFDWFrom = 15

// remoteSessionsRow is a part of ThingsQuery. This setting exists once the session has loaded postgres_fdw.
const remoteSessionsRow = ` UNION ALL SELECT 'r', NULL, NULL WHERE pg_catalog.current_setting('postgres_fdw.application_name', true) IS NOT NULL`
