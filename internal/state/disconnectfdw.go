package state

// DisconnectFDWSQL closes the connections that postgres_fdw keeps for a session. It needs dynamic SQL, because postgres_fdw_disconnect_all
// is in the extension's schema. It fails with version 1.0 of the extension, where a function of that name could be anybody's. From
// MinVersionToDetectFDW on, it does nothing in a session that has never loaded the extension.
const DisconnectFDWSQL = `DO $$DECLARE e pg_catalog.record; BEGIN` +
	` IF pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog.>=) 150000` +
	` AND pg_catalog.current_setting('postgres_fdw.application_name', true) IS NULL THEN RETURN; END IF;` +
	` FOR e IN SELECT extnamespace, extversion FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'postgres_fdw' LOOP` +
	` IF e.extversion OPERATOR(pg_catalog.=) '1.0' THEN` +
	` RAISE 'Fencepost cannot close the connections of postgres_fdw 1.0' USING HINT = 'Run ALTER EXTENSION postgres_fdw UPDATE.'; END IF;` +
	` EXECUTE pg_catalog.format('SELECT %s.postgres_fdw_disconnect_all()', e.extnamespace::pg_catalog.regnamespace);` +
	` END LOOP; END$$`

// MinVersionToDisconnectFDW is the first version of PostgreSQL that has postgres_fdw_disconnect_all.
const MinVersionToDisconnectFDW = 14

// MinVersionToDetectFDW is the first version of PostgreSQL on which fdwLoadedRowSQL can return its row.
const MinVersionToDetectFDW = 15

// fdwLoadedRowSQL is the part of SessionObjectsQuery that returns a row if the session has loaded postgres_fdw. The setting
// postgres_fdw.application_name exists only from then on.
const fdwLoadedRowSQL = ` UNION ALL SELECT 'r', NULL, NULL WHERE ` + hasLoadedFDWSQL

const hasLoadedFDWSQL = `pg_catalog.current_setting('postgres_fdw.application_name', true) IS NOT NULL`
