package catalog

import (
	"strings"

	"fencepost/internal/sqltext"
)

// standbySafeBuiltins lists the built-in functions that give the same result on a standby as on the primary, although they are not
// immutable or their names begin with pg_. They depend on the session's settings, its role, the replicated catalog, or the time of day.
const standbySafeBuiltins = `aclexplode age anytextcat textanycat array_to_json array_to_string concat concat_ws convert convert_from convert_to format
	length quote_literal quote_nullable money numeric xml xml_is_well_formed generate_series in_range overlaps
	current_database current_schema current_schemas current_user session_user getpgusername getdatabaseencoding row_security_active pg_has_role
	has_any_column_privilege has_column_privilege has_database_privilege has_foreign_data_wrapper_privilege has_function_privilege
	has_language_privilege has_largeobject_privilege has_parameter_privilege has_schema_privilege has_sequence_privilege has_server_privilege
	has_table_privilege has_tablespace_privilege has_type_privilege
	now statement_timestamp transaction_timestamp date date_add date_part date_subtract date_trunc extract make_timestamptz time timestamp
	timestamptz timetz timezone to_char to_date to_number to_timestamp interval_pl_timestamptz timestamptz_mi_interval timestamptz_pl_interval
	date_cmp_timestamptz date_eq_timestamptz date_ge_timestamptz date_gt_timestamptz date_le_timestamptz date_lt_timestamptz date_ne_timestamptz
	timestamp_cmp_timestamptz timestamp_eq_timestamptz timestamp_ge_timestamptz timestamp_gt_timestamptz timestamp_le_timestamptz
	timestamp_lt_timestamptz timestamp_ne_timestamptz timestamptz_cmp_date timestamptz_eq_date timestamptz_ge_date timestamptz_gt_date
	timestamptz_le_date timestamptz_lt_date timestamptz_ne_date timestamptz_cmp_timestamp timestamptz_eq_timestamp timestamptz_ge_timestamp
	timestamptz_gt_timestamp timestamptz_le_timestamp timestamptz_lt_timestamp timestamptz_ne_timestamp
	enum_first enum_last enum_range row_to_json to_json to_jsonb json_agg json_agg_strict json_build_array json_build_object json_object_agg
	json_object_agg_strict json_object_agg_unique json_object_agg_unique_strict json_populate_record json_populate_recordset json_to_record
	json_to_recordset json_to_tsvector jsonb_agg jsonb_agg_strict jsonb_build_array jsonb_build_object jsonb_path_exists_tz jsonb_path_match_tz
	jsonb_path_query_array_tz jsonb_path_query_first_tz jsonb_path_query_tz jsonb_populate_record jsonb_populate_record_valid
	jsonb_populate_recordset jsonb_to_record jsonb_to_recordset jsonb_to_tsvector
	get_current_ts_config phraseto_tsquery plainto_tsquery to_tsquery to_tsvector ts_debug ts_headline ts_match_tq ts_match_tt ts_parse
	ts_token_type websearch_to_tsquery regclass format_type
	pg_typeof pg_collation_for pg_column_size pg_client_encoding pg_size_bytes pg_size_pretty pg_trigger_depth pg_wal_lsn_diff pg_lsn pg_lsn_cmp
	pg_lsn_eq pg_lsn_ge pg_lsn_gt pg_lsn_hash pg_lsn_hash_extended pg_lsn_larger pg_lsn_le pg_lsn_lt pg_lsn_mi pg_lsn_mii pg_lsn_ne pg_lsn_pli
	pg_lsn_smaller`

// transactionTimeBuiltins lists the standbySafeBuiltins whose result may depend on the start time of the transaction.
const transactionTimeBuiltins = `now transaction_timestamp age`

// primaryOnlyBuiltins gives the reasons for the built-in functions that are neither immutable nor in standbySafeBuiltins. A * at the start
// or end of a name is a wildcard. The first match counts, and a function without a match gets UsesUnknownObject.
var primaryOnlyBuiltins = []struct {
	stays NeedsPrimaryReason
	names []string
}{
	{UsesSequence, strings.Fields(`nextval setval currval lastval pg_sequence_last_value pg_get_sequence_data`)},
	{AcquiresLocks, strings.Fields(`pg_advisory_* pg_try_advisory_*`)},
	{WritesData, strings.Fields(`pg_notify pg_logical_emit_message lo_* loread lowrite brin_desummarize_range brin_summarize_* gin_clean_pending_list`)},
	{CallsVolatileFunction, strings.Fields(`random random_normal setseed array_sample array_shuffle bernoulli system gen_random_uuid uuidv4 uuidv7 clock_timestamp timeofday
		set_config pg_sleep* currtid currtid2 amvalidate`)},
	// These functions run SQL that they get as text, or the input function of a type that an argument names.
	{UsesUnknownObject, strings.Fields(`*_to_xml *_to_xmlschema *_to_xml_and_xmlschema ts_stat ts_rewrite pg_input_* *_validator`)},
	{ReadsServerState, strings.Fields(`pg_* _pg_* txid_* mxid_age inet_client_* inet_server_* version *_version system_user current_query current_setting to_reg* *_description
		oidvectortypes`)},
	{UsesUnknownObject, strings.Fields(`*in *out *send`)},
}

// primaryReasonOfBuiltin returns why a call of a built-in function must run on the primary. It is for functions that are neither immutable
// nor in standbySafeBuiltins. found is false if no pattern of primaryOnlyBuiltins matches.
func primaryReasonOfBuiltin(name string) (reason NeedsPrimaryReason, found bool) {
	for _, u := range primaryOnlyBuiltins {
		for _, pattern := range u.names {
			if matchesWildcard(name, pattern) {
				return u.stays, true
			}
		}
	}
	return UsesUnknownObject, false
}

// matchesWildcard reports whether name matches pattern, which may have a * wildcard at its start or at its end.
func matchesWildcard(name, pattern string) bool {
	if end, hasAnyBeginning := strings.CutPrefix(pattern, "*"); hasAnyBeginning {
		return strings.HasSuffix(name, end)
	}
	if beginning, hasAnyEnd := strings.CutSuffix(pattern, "*"); hasAnyEnd {
		return strings.HasPrefix(name, beginning)
	}
	return name == pattern
}

// mayDescribeServer reports whether a built-in function's result may depend on the server although the function is immutable, like
// pg_walfile_name. standbySafetyRowsQuery has the same rule in SQL.
func mayDescribeServer(name string) bool {
	return strings.HasPrefix(name, "pg_") || strings.HasSuffix(name, "_version")
}

// keywordClass is the meaning of a keyword to safetyScanner.
type keywordClass uint8

const (
	kwNone keywordClass = iota
	kwSelect
	kwValues
	kwTable
	kwWith
	kwRecursive
	kwFrom
	kwJoin
	kwFromItemPrefix // may precede an item of FROM
	kwRows
	kwEndOfFrom // ends a FROM clause
	kwGroup
	kwFor
	kwAs
	kwIs
	kwNot
	kwDistinct
	kwBeforeOperand // is followed by an expression, never by a type
	kwInto
	kwInsert
	kwUpdate
	kwSet
	kwDelete
	kwExecute
	kwExtract // a function with FROM among its arguments
	kwCast
	kwCurrentSetting
	kwAge
	kwXmin
	kwUnreplicatedColumn // a system column whose value the WAL does not preserve
	kwSystemUser         // a value that shows how the server connection has logged in
	kwTransactionTime    // a value that depends on the start time of the transaction
)

var keywordsByClass = [...]string{kwSelect: "select perform", kwValues: "values", kwTable: "table", kwWith: "with", kwRecursive: "recursive",
	kwFrom: "from", kwJoin: "join", kwFromItemPrefix: "only lateral", kwRows: "rows", kwGroup: "group", kwFor: "for", kwAs: "as", kwIs: "is",
	kwEndOfFrom: "where having window order limit offset fetch union intersect except", kwNot: "not", kwDistinct: "distinct",
	kwBeforeOperand: "and or on by when then else case like ilike between using", kwInto: "into", kwInsert: "insert merge", kwUpdate: "update",
	kwSet: "set", kwDelete: "delete", kwExecute: "execute", kwExtract: "extract substring trim overlay", kwCast: "cast treat xmlserialize",
	kwCurrentSetting: "current_setting", kwAge: "age", kwXmin: "xmin", kwUnreplicatedColumn: "cmin cmax xmax", kwSystemUser: "system_user",
	kwTransactionTime: "current_date current_time current_timestamp localtime localtimestamp"}

// addStandbySafety fills in the fields of the built-in words that a ReadClassifier needs. Each of the two strings lists names of built-in
// functions, separated by white space: the first has the immutable functions, and the second all the rest.
func addStandbySafety(all *nameTable[builtinWord], immutable, others string) {
	put := func(name string) *builtinWord { return all.getOrAdd(sqltext.HashName(name)) }
	for name := range strings.FieldsSeq(grammarWords) {
		put(name).isGrammarOnly = true
	}
	for name := range strings.FieldsSeq(immutable) {
		w := put(name)
		w.isGrammarOnly = false
		if mayDescribeServer(name) {
			w.primaryReason = ReadsServerState
		}
	}
	for name := range strings.FieldsSeq(others) {
		w := put(name)
		w.isGrammarOnly = false
		w.primaryReason = UsesUnknownObject
	}
	for name := range strings.FieldsSeq(standbySafeBuiltins) {
		put(name).primaryReason = StandbySafe
	}
	for name := range strings.FieldsSeq(others) {
		if w := put(name); w.primaryReason != StandbySafe {
			w.primaryReason, _ = primaryReasonOfBuiltin(name)
		}
	}
	for name := range strings.FieldsSeq(transactionTimeBuiltins) {
		put(name).primaryReason = ReadsTransactionTime
	}
	for p, names := range keywordsByClass {
		for name := range strings.FieldsSeq(names) {
			put(name).keywordClass = keywordClass(p)
		}
	}
}

// standbySafeExtensions lists the extensions whose STABLE C functions depend on nothing more than standbySafeBuiltins do.
var standbySafeExtensions = strings.Fields(`btree_gin btree_gist citext cube earthdistance fuzzystrmatch hstore intarray ltree pg_trgm pgcrypto seg unaccent
	uuid-ossp postgis vector`)
