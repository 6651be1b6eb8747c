package catalog

import (
	"regexp"
	"slices"
	"strings"
)

// statelessExtensions are the extensions whose C functions leave the session unchanged, except for the functions in cFunctionEffects. The
// list covers contrib, PostGIS and pgvector.
var statelessExtensions = strings.Fields(`adminpack amcheck autoinc bloom bool_plperl bool_plperlu btree_gin btree_gist citext cube dblink dict_int dict_xsyn
	earthdistance file_fdw fuzzystrmatch hstore hstore_plperl hstore_plperlu hstore_plpython3u insert_username intagg intarray isn jsonb_plperl
	jsonb_plperlu jsonb_plpython3u lo ltree ltree_plpython3u moddatetime old_snapshot pageinspect pg_buffercache pg_freespacemap pg_logicalinspect
	pg_prewarm pg_stash_advice pg_stat_statements pg_surgery pg_trgm pg_visibility pg_walinspect pgcrypto pgrowlocks pgstattuple plperl plperlu
	plpgsql plpython3u pltcl pltclu postgres_fdw refint seg sslinfo tablefunc tcn tsm_system_rows tsm_system_time unaccent uuid-ossp xml2
	postgis postgis_raster postgis_sfcgal postgis_topology address_standardizer vector`)

// cFunctionEffects has the effects of some C functions of known extensions. The key is the C symbol rather than the SQL name, because a
// user's own declaration has the same symbol (CREATE FUNCTION crosstab_n … AS '$libdir/tablefunc').
var cFunctionEffects = map[string]bodyAnalysis{
	"dblink_connect":        {flags: LeavesHiddenState, reasons: []string{"keeps a connection"}},
	"postgres_fdw_handler":  {flags: UsesFDWSession, reasons: []string{"keeps sessions on other servers"}},
	"accept_weak_input":     {flags: LeavesHiddenState | LeavesPrivateState, reasons: []string{"keeps isn's weak mode"}},
	"set_limit":             {changedSettings: []string{"pg_trgm.similarity_threshold"}},
	"show_limit":            {flags: sessionDependent},
	"autoinc":               {flags: AdvancesSequence},
	"check_foreign_key":     {nameUses: []nameUse{{anyName, useUpdate.asSet() | useDelete.asSet()}}},
	"crosstab":              runsArgumentAsSQL,
	"crosstab_hash":         runsArgumentAsSQL,
	"connectby_text":        runsArgumentAsSQL,
	"connectby_text_serial": runsArgumentAsSQL,
	"xpath_table":           runsArgumentAsSQL,
}

var runsArgumentAsSQL = bodyAnalysis{flags: RunsOpaqueCode, reasons: []string{"runs its argument as SQL"}}

// stateCreatingFunctions lists, by extension, the C functions that create state in the server process. Some of them are declared IMMUTABLE.
// A function that only uses or removes the state is not listed: if any state exists, the client is already pinned.
var stateCreatingFunctions = map[string][]string{
	"hll":    {"hll_set_defaults", "hll_set_max_sparse", "hll_set_output_version"},
	"hypopg": {"hypopg_create_index", "hypopg_hide_index"},
	"orafce": {
		"register",               // dbms_alert
		"enable", "serveroutput", // dbms_output
		"pack_message", "receive_message", "unique_session_name", // dbms_pipe
		"initialize", "seed", // dbms_random
		"open_cursor",                                                                                             // dbms_sql
		"set_nls_sort",                                                                                            // oracle
		"default_holidays", "include_start", "set_nonbizday", "unset_nonbizday", "use_easter", "use_great_friday", // plvdate
		"setsubst", // plvsubst
		"fopen",    // utl_file
	},
	"pldbgapi":   {"pldbg_attach_to_port", "pldbg_create_listener", "pldbg_oid_debug"},
	"plprofiler": {"pl_profiler_set_enabled_local", "pl_profiler_set_enabled_pid"},
	"set_user":   {"set_session_auth", "set_user", "set_user_u"},
}

// statefulExtensions are extensions whose purpose is state in the server process. Each of their C functions that is not IMMUTABLE counts as
// creating such state.
var statefulExtensions = strings.Fields(`pg_background pg_variables session_variable`)

// createsProcessState reports whether f is a C function that leaves state in the server process which no query can detect. name is the
// function's SQL name.
func (f *functionInfo) createsProcessState(name string) bool {
	mayKeepState := !f.immutable && (slices.Contains(statefulExtensions, f.extension) || f.symbol == "http_set_curlopt")
	return f.language == "c" && (mayKeepState || slices.Contains(stateCreatingFunctions[f.extension], name))
}

// analyzeCFunction returns the effects of a function that is written in C. name is the function's SQL name.
func analyzeCFunction(f *functionInfo, name string) *bodyAnalysis {
	known := f.isInStatelessExtension()
	if c, found := cFunctionEffects[f.symbol]; found && (known || f.extension == "") {
		return &c
	}
	switch {
	case f.createsProcessState(name):
		return &bodyAnalysis{flags: LeavesHiddenState | LeavesPrivateState | RunsOpaqueCode, reasons: []string{"keeps state in the server process"}}
	case known, f.immutable:
		return &bodyAnalysis{}
	}
	return &bodyAnalysis{flags: RunsOpaqueCode, reasons: []string{"written in C"}}
}

// globalVariablePatterns match the ways in which each procedural language keeps values between calls. language is a prefix of the
// language's name.
var globalVariablePatterns = []struct {
	language string
	pattern  *regexp.Regexp
}{
	{"plpython", regexp.MustCompile(`\b(GD|SD|global|globals|builtins|environ)\b`)},
	{"plperl", regexp.MustCompile(`_SHARED|\b(our|state)\s*[$@%(]|[$@%]\w*::|\buse\s+vars\b|\$ENV\b|(?m:(^|[;{])\s*[$@%][A-Za-z]\w*\s*(\+\+|--|(\|\||//)=))`)},
	{"pltcl", regexp.MustCompile(`\b(GD|global|upvar|uplevel|variable)\b|[\s$]::\w`)},
	{"plv8", regexp.MustCompile(`\bglobalThis\b|\b(plv8|this)\s*(\.\s*\w+|\[[^]]*\])\s*([-+|&?]*=[^=]|\+\+|--)`)},
	{"pllua", regexp.MustCompile(`\b(_G|_U|shared|setshared)\b`)},
	{"plr", regexp.MustCompile(`<<-|\.GlobalEnv`)},
}

// analyzeOtherLanguage analyses a function body in a language other than SQL and PL/pgSQL. The body always counts as code whose effects
// cannot be fully known (RunsOpaqueCode).
func (r *sqlAnalyzer) analyzeOtherLanguage(language string) {
	r.addOpaqueCode("written in " + language)
	for _, g := range globalVariablePatterns {
		if strings.HasPrefix(language, g.language) && g.pattern.MatchString(string(r.l.Text())) {
			r.addEffect(LeavesHiddenState|LeavesPrivateState, "global variables")
		}
	}
	r.scanUnparsed()
}
