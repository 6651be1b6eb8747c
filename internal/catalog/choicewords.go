package catalog

import (
	"strings"

	"fencepost/internal/sqltext"
)

// alike are the built-in functions that are not immutable, or begin with pg_, and yet answer on a standby as on the primary: they depend on
// the session's settings, its role, the replicated catalog, or the time of day.
const alike = `aclexplode age anytextcat textanycat array_to_json array_to_string concat concat_ws convert convert_from convert_to format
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

// timeFunctions are those of alike that may depend on when the transaction has begun.
const timeFunctions = `now transaction_timestamp age`

// unlike are the others, with a * for any beginning or end. The first that fits counts; a function that none fits is Unknown.
var unlike = []struct {
	stays Reason
	names []string
}{
	{Sequence, strings.Fields(`nextval setval currval lastval pg_sequence_last_value pg_get_sequence_data`)},
	{Locks, strings.Fields(`pg_advisory_* pg_try_advisory_*`)},
	{Writes, strings.Fields(`pg_notify pg_logical_emit_message lo_* loread lowrite brin_desummarize_range brin_summarize_* gin_clean_pending_list`)},
	{Volatile, strings.Fields(`random random_normal setseed array_sample array_shuffle bernoulli system gen_random_uuid uuidv4 uuidv7 clock_timestamp timeofday
		set_config pg_sleep* currtid currtid2 amvalidate`)},
	// These run a text, or the input of a type that an argument names.
	{Unknown, strings.Fields(`*_to_xml *_to_xmlschema *_to_xml_and_xmlschema ts_stat ts_rewrite pg_input_* *_validator`)},
	{Server, strings.Fields(`pg_* _pg_* txid_* mxid_age inet_client_* inet_server_* version *_version system_user current_query current_setting to_reg* *_description
		oidvectortypes`)},
	{Unknown, strings.Fields(`*in *out *send`)},
}

// builtinReason is why a built-in function stays on the primary that is neither alike nor plainly immutable. found: unlike has it.
func builtinReason(name string) (stays Reason, found bool) {
	for _, u := range unlike {
		for _, pattern := range u.names {
			if matches(name, pattern) {
				return u.stays, true
			}
		}
	}
	return Unknown, false
}

// matches takes a pattern that may have a * for any beginning or end.
func matches(name, pattern string) bool {
	if end, hasAnyBeginning := strings.CutPrefix(pattern, "*"); hasAnyBeginning {
		return strings.HasSuffix(name, end)
	}
	if beginning, hasAnyEnd := strings.CutSuffix(pattern, "*"); hasAnyEnd {
		return strings.HasPrefix(name, beginning)
	}
	return name == pattern
}

// aboutServer reports whether an immutable function may yet answer about the server, as pg_walfile_name does. readsContents has the same rule.
func aboutServer(name string) bool {
	return strings.HasPrefix(name, "pg_") || strings.HasSuffix(name, "_version")
}

// part is what a word means to the scanner.
type part uint8

const (
	noPart part = iota
	partSelect
	partValues
	partTable
	partWith
	partRecursive
	partFrom
	partJoin
	partFiller // before an item of FROM
	partRows
	partEnd // of a FROM clause
	partGroup
	partFor
	partAs
	partIs
	partNot
	partDistinct
	partOperand // an expression follows, and no type
	partInto
	partInsert
	partUpdate
	partSet
	partDelete
	partExecute
	partExtract // a function with FROM among its arguments
	partCast
	partSetting
	partAge
	partXmin
	partHidden // a system column that the WAL does not keep as it is
	partLogin  // how the server connection has logged in
	partTime   // the start of the transaction
)

var partWords = [...]string{partSelect: "select perform", partValues: "values", partTable: "table", partWith: "with", partRecursive: "recursive",
	partFrom: "from", partJoin: "join", partFiller: "only lateral", partRows: "rows", partGroup: "group", partFor: "for", partAs: "as", partIs: "is",
	partEnd: "where having window order limit offset fetch union intersect except", partNot: "not", partDistinct: "distinct",
	partOperand: "and or on by when then else case like ilike between using", partInto: "into", partInsert: "insert merge", partUpdate: "update",
	partSet: "set", partDelete: "delete", partExecute: "execute", partExtract: "extract substring trim overlay", partCast: "cast treat xmlserialize",
	partSetting: "current_setting", partAge: "age", partXmin: "xmin", partHidden: "cmin cmax xmax", partLogin: "system_user",
	partTime: "current_date current_time current_timestamp localtime localtimestamp"}

// classify adds to the words what a Chooser needs of them.
func classify(all *table[word], immutable, others string) {
	put := func(name string) *word { return all.put(sqltext.HashOf(name)) }
	for name := range strings.FieldsSeq(grammar) {
		put(name).grammar = true
	}
	for name := range strings.FieldsSeq(immutable) {
		w := put(name)
		if w.grammar = false; aboutServer(name) {
			w.stays = Server
		}
	}
	for name := range strings.FieldsSeq(others) {
		w := put(name)
		w.grammar, w.stays = false, Unknown
	}
	for name := range strings.FieldsSeq(alike) {
		put(name).stays = Anywhere
	}
	for name := range strings.FieldsSeq(others) {
		if w := put(name); w.stays != Anywhere {
			w.stays, _ = builtinReason(name)
		}
	}
	for name := range strings.FieldsSeq(timeFunctions) {
		put(name).stays = TransactionTime
	}
	for p, names := range partWords {
		for name := range strings.FieldsSeq(names) {
			put(name).part = part(p)
		}
	}
}

// alikeExtensions are those whose STABLE functions in C depend on no more than the built-in ones that are alike.
var alikeExtensions = strings.Fields(`btree_gin btree_gist citext cube earthdistance fuzzystrmatch hstore intarray ltree pg_trgm pgcrypto seg unaccent
	uuid-ossp postgis vector`)
