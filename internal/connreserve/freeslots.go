package connreserve

// FreeSlotsQuery returns how many more logins of ordinary users max_connections admits. Every user can see which server processes have a
// database and a role, but sees backend_type only for its own processes. So the query also counts the processes whose type is hidden.
const FreeSlotsQuery = `SELECT pg_catalog.current_setting('max_connections')::pg_catalog.int8` +
	` OPERATOR(pg_catalog.-) pg_catalog.current_setting('superuser_reserved_connections')::pg_catalog.int8` +
	` OPERATOR(pg_catalog.-) COALESCE(pg_catalog.current_setting('reserved_connections', true), '0')::pg_catalog.int8` +
	` OPERATOR(pg_catalog.-) pg_catalog.count(*) FROM pg_catalog.pg_stat_get_activity(NULL) AS a` +
	` WHERE a.datid IS NOT NULL AND a.usesysid IS NOT NULL AND (a.backend_type OPERATOR(pg_catalog.=) 'client backend') IS NOT FALSE`
