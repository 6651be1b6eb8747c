package catalog

import (
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

// acting are the volatile built-in functions that change something, take a lock, use the session's state or run a text.
var acting = strings.Fields(`brin_* gin_clean_pending_list *_to_xml *_to_xmlschema *_to_xml_and_xmlschema ts_rewrite ts_stat
	currval lastval nextval setval set_config setseed pg_notify pg_advisory_* pg_try_advisory_* bernoulli system plpgsql_validator
	lo_close lo_creat* lo_export lo_from_bytea lo_import lo_lseek* lo_open lo_put lo_tell* lo_truncate* lo_unlink loread lowrite
	pg_backup_start pg_backup_stop pg_start_backup pg_stop_backup pg_cancel_backend pg_terminate_backend pg_clear_* pg_restore_*
	pg_copy_* pg_create_* pg_drop_replication_slot pg_replication_slot_advance pg_sync_replication_slots pg_logical_* pg_log_*
	pg_export_snapshot pg_extension_config_dump pg_import_system_collations pg_nextoid pg_stop_making_pinned_objects
	pg_promote pg_reload_conf pg_rotate_logfile* pg_switch_wal pg_wal_replay_* pg_stat_reset* pg_stat_force_next_flush
	pg_replication_origin_advance pg_replication_origin_create pg_replication_origin_drop pg_replication_origin_session_reset
	pg_replication_origin_session_setup pg_replication_origin_xact_*`)

// checkVolatileBuiltins makes sure that somebody has decided about each volatile function of the server.
func checkVolatileBuiltins(t *testing.T, node *pgcluster.Node) {
	var names []string
	err := node.QueryRow(t.Context(), `SELECT array_agg(DISTINCT proname::text) FROM pg_proc WHERE oid < 16384 AND provolatile = 'v'
		AND pronamespace = 11 AND NOT 'internal'::regtype = ANY (proargtypes) AND prorettype::regtype::text !~ 'internal|_handler|trigger'
		AND proname !~ '^binary_upgrade_'`, &names)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		acts := slices.ContainsFunc(acting, func(pattern string) bool { return matchesWildcard(name, pattern) })
		if acts == IsReadOnlyBuiltin(name) {
			t.Errorf("%s must be either among the reporting functions or among the acting ones", name)
		}
	}
}

func TestStatefulBuiltinsMayWrite(t *testing.T) {
	names := externalFunctions + " unheard_of pg_is_unheard_of domain_in pg_input_is_valid exists"
	for _, s := range statefulBuiltins {
		names += " " + s.names
	}
	for name := range strings.FieldsSeq(names) {
		if IsReadOnlyBuiltin(name) {
			t.Errorf("%s counts as a function that cannot write", name)
		}
	}
}

func TestBuiltinsOnly(t *testing.T) {
	for sql, want := range map[string]string{
		"/* ping */ SELECT 1;":                                   "",
		"select pg_catalog.pg_is_in_recovery() AS \"a\"":         "",
		"BEGIN READ ONLY; SELECT 'x', current_user; END":         "",
		"select pg_is_in_recovery(); SHOW transaction_read_only": "pg_is_in_recovery",
		"SELECT pg_catalog.pg_sleep($1)":                         "pg_sleep",
		"SELECT 1+1 AS result, 1 != 2":                           "+ <>",
		"SELECT CASE WHEN NOT pg_is_in_recovery() THEN 1 END":    "pg_is_in_recovery",
		"SELECT CASE 1 WHEN 1 THEN CAST(random() AS int) END":    "= random",
		"SELECT pg_current_wal_lsn()::text IS NULL":              "pg_current_wal_lsn text is",
		"SELECT extract(epoch FROM now() - clock_timestamp())":   "extract date_part now - clock_timestamp",
	} {
		if names, ok := UsesOnlyReadOnlyBuiltins([]byte(sql)); !ok || strings.Join(names, " ") != want {
			t.Errorf("%s: got %q, %t; want %q", sql, names, ok, want)
		}
	}
	for _, sql := range []string{"SELECT f()", "SELECT public.random()", `SELECT "random"()`, "SELECT nextval('s')", "SELECT (1).f",
		"SELECT 1 FROM v", "TABLE v", "SELECT (SELECT 1 FROM v)", "SELECT 1 INTO t", "SELECT 1; DELETE FROM t", "SELECT random(f())",
		"SELECT 1::checked", "SELECT CAST(1 AS checked)", "SELECT checked '1'", "SELECT is(1, 1)", "SELECT 1 OPERATOR(public.+) 1",
		"SELECT extract(epoch FROM f())", "SELECT pg_catalog.pg_notify('a', '')", "COMMIT PREPARED 'x'", "PREPARE TRANSACTION 'x'",
		`SHOW 'a\''; DELETE FROM t --'`, "SELECT 1 AS a, f()", "EXECUTE s"} {
		if _, ok := UsesOnlyReadOnlyBuiltins([]byte(sql)); ok {
			t.Errorf("%s counts as a text that cannot write", sql)
		}
	}
}
