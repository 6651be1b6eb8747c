package catalog

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// This file decides whether code is local or external. Code is local if a rollback undoes all its effects, except those on sequences and on
// the session. Known to be local are SQL and PL/pgSQL that can be analysed, PostgreSQL's own functions, and the functions of
// transactionalExtensions, with the exception of externalFunctions. All other code is external
// (docs/dev/decisions/0024-resolving-unanswered-commits.md).
//
// A Catalog applies this rule to the code that one statement can run. Without a Catalog, HasUnknownExtensionSQL and HasExternalCodeSQL
// apply it to a whole database.

// transactionalExtensions are the extensions that commit nothing outside the current transaction, whether they are called directly or run
// through hooks. Their foreign tables and procedural languages still count as external, and so do their externalFunctions, such as dblink.
var transactionalExtensions = slices.Concat(statelessExtensions, strings.Fields(`address_standardizer_data_us h3 h3_postgis hll hypopg ip4r periods
	pg_bigm pg_cron pg_hint_plan pg_ivm pg_jsonschema pg_partman pg_qualstats pg_repack pg_show_plans pg_similarity pg_squeeze pg_stat_kcache
	pg_stat_monitor pg_store_plans pg_uuidv7 pg_wait_sampling pgaudit pgjwt pgmq pgsodium plpgsql_check postgis_tiger_geocoder prefix
	roaringbitmap rum semver set_user supabase_vault tdigest temporal_tables timescaledb timescaledb_toolkit topn unit vectorscale`))

// passiveExtensions are the extensions that take no part in a statement unless it uses one of their objects. Their functions are analysed
// like users' functions.
var passiveExtensions = strings.Fields(`aws_commons aws_lambda aws_s3 http log_fdw mongo_fdw multicorn mysql_fdw ogr_fdw oracle_fdw orafce
	pg_background pg_graphql pg_net pg_variables pglogical pgrouting pgtap pldbgapi pljava pllua plluau plprofiler plr plsh plv8 rds_tools
	redis_fdw sqlite_fdw tds_fdw wrappers`)

// externalFunctions are the functions of PostgreSQL and its contrib modules that act outside the transaction, or run an argument as SQL.
const externalFunctions = slotCreatingFunctions + " " + sqlRunningFunctions + ` pg_drop_replication_slot pg_replication_slot_advance pg_sync_replication_slots
	pg_logical_slot_get_changes pg_logical_slot_get_binary_changes pg_logical_emit_message pg_replication_origin_advance
	pg_terminate_backend pg_cancel_backend pg_reload_conf pg_rotate_logfile pg_rotate_logfile_old pg_promote pg_wal_replay_pause
	pg_wal_replay_resume pg_create_restore_point pg_switch_wal pg_backup_start pg_backup_stop pg_start_backup pg_stop_backup lo_export
	pg_stat_reset pg_stat_reset_backend_stats pg_stat_reset_replication_slot pg_stat_reset_shared pg_stat_reset_single_function_counters
	pg_stat_reset_single_table_counters pg_stat_reset_slru pg_stat_reset_subscription_stats
	dblink dblink_cancel_query dblink_close dblink_exec dblink_fetch dblink_get_result dblink_open dblink_send_query
	connectby crosstab crosstab2 crosstab3 crosstab4 xpath_table heap_force_freeze heap_force_kill pg_file_rename pg_file_unlink pg_file_write
	pg_logfile_rotate pg_stat_statements_reset pg_create_advice_stash pg_drop_advice_stash pg_set_stashed_advice pg_start_stash_advice_worker`

func isKnownExtension(name string) bool {
	return slices.Contains(transactionalExtensions, name) || slices.Contains(passiveExtensions, name)
}

// HasUnknownExtension reports whether the database has an extension that is in neither transactionalExtensions nor passiveExtensions. An
// unknown extension may act in any statement, through hooks.
func (c *Catalog) HasUnknownExtension() bool { return c != nil && c.hasUnknownExtension }

// isInTransactionalExtension reports whether f belongs to one of transactionalExtensions. f may be nil.
func (f *functionInfo) isInTransactionalExtension() bool {
	return f != nil && slices.Contains(transactionalExtensions, f.extension)
}

func (w *builtinWord) isExternal() bool { return w != nil && w.flags&hasExternalEffect != 0 }

// addOpaqueCode records that the text runs code which cannot be analysed. The argument describes that code for the StatefulCode report.
func (r *sqlAnalyzer) addOpaqueCode(why string) { r.addEffect(RunsOpaqueCode|hasExternalEffect, why) }

// isCopyWithClient reports whether the COPY that begins with t has STDIN or STDOUT, and so neither a file nor a program.
func (r *sqlAnalyzer) isCopyWithClient(t sqltext.Token) bool {
	l := r.lexerAfter(t)
	depth := 0
	for t = l.Next(); !t.EndsStatement(); t = l.Next() {
		switch {
		case t.Char == '(':
			depth++
		case t.Char == ')':
			depth--
		case depth == 0 && l.Is(t, "from", "to"):
			return l.Is(l.Next(), "stdin", "stdout")
		}
	}
	return false
}

// HasUnknownExtensionSQL is a boolean SQL expression that makes the same test as Catalog.HasUnknownExtension.
var HasUnknownExtensionSQL = `EXISTS (SELECT FROM pg_extension WHERE extname <> ALL (` +
	sqlArrayLiteral(slices.Concat(transactionalExtensions, passiveExtensions)) + `))`

// externalSourcePattern is a regular expression that matches the source of a function that may have external effects. It treats every
// EXECUTE as SQL that cannot be analysed.
var externalSourcePattern = strings.Join(strings.Fields(externalFunctions), "|") +
	`|[[:<:]](execute|copy[[:>:]].*[[:<:]](to|program)|(do|create)[[:>:]].*[[:<:]](language|extension))[[:>:]]`

// HasExternalCodeSQL is a SQL expression that is true if any function or stored expression of the database may have effects that a rollback
// does not undo. It searches the parse trees of stored expressions, because only these show which functions an expression calls. It reads
// prosqlbody through to_jsonb, because only PostgreSQL 14 and later have that column.
var HasExternalCodeSQL = `(WITH functions AS (SELECT * FROM pg_proc WHERE oid >= 16384 AND oid NOT IN (
    SELECT objid FROM pg_depend WHERE classid = 'pg_proc'::regclass AND deptype = 'e'
      AND refobjid = ANY (ARRAY(SELECT oid FROM pg_extension WHERE extname = ANY (` + sqlArrayLiteral(transactionalExtensions) + `))))),
  trees(tree) AS (SELECT concat(ev_qual, ev_action) FROM pg_rewrite WHERE oid >= 16384
    UNION ALL SELECT adbin::text FROM pg_attrdef
    UNION ALL SELECT conbin::text FROM pg_constraint
    UNION ALL SELECT concat(polqual, polwithcheck) FROM pg_policy
    UNION ALL SELECT tgqual::text FROM pg_trigger
    UNION ALL SELECT typdefaultbin::text FROM pg_type
    UNION ALL SELECT concat(proargdefaults, CASE prosrc WHEN '' THEN to_jsonb(functions) ->> 'prosqlbody' END) FROM functions)
  SELECT EXISTS (SELECT FROM functions WHERE prosrc ~* '` + externalSourcePattern + `'
      OR prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('sql', 'plpgsql', 'internal')))
    OR EXISTS (SELECT FROM trees WHERE tree ~ (SELECT 'funcid (' || string_agg(oid::text, '|') || ') ' FROM pg_proc
      WHERE proname = ANY (` + sqlArrayLiteral(strings.Fields(externalFunctions)) + `))))`

func sqlArrayLiteral(names []string) string { return `'{` + strings.Join(names, ",") + `}'` }
