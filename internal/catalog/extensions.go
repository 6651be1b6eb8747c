package catalog

import (
	"regexp"
	"slices"
	"strings"
)

// stateless are extensions whose functions in C leave the session as it is, but for the exceptions: contrib, PostGIS and pgvector.
var stateless = strings.Fields(`adminpack amcheck autoinc bloom bool_plperl bool_plperlu btree_gin btree_gist citext cube dblink dict_int dict_xsyn
	earthdistance file_fdw fuzzystrmatch hstore hstore_plperl hstore_plperlu hstore_plpython3u insert_username intagg intarray isn jsonb_plperl
	jsonb_plperlu jsonb_plpython3u lo ltree ltree_plpython3u moddatetime old_snapshot pageinspect pg_buffercache pg_freespacemap pg_logicalinspect
	pg_prewarm pg_stash_advice pg_stat_statements pg_surgery pg_trgm pg_visibility pg_walinspect pgcrypto pgrowlocks pgstattuple plperl plperlu
	plpgsql plpython3u pltcl pltclu postgres_fdw refint seg sslinfo tablefunc tcn tsm_system_rows tsm_system_time unaccent uuid-ossp xml2
	postgis postgis_raster postgis_sfcgal postgis_topology address_standardizer vector`)

// exceptions go by the function's symbol in C, which a user's own declaration has too (CREATE FUNCTION crosstab_n … AS '$libdir/tablefunc').
var exceptions = map[string]code{
	"dblink_connect":       {does: Sticks, why: []string{"keeps a connection"}},
	"postgres_fdw_handler": {does: Remote, why: []string{"keeps sessions on other servers"}},
	"accept_weak_input":    {does: Sticks, why: []string{"keeps isn's weak mode"}},
	"set_limit":            {settings: []string{"pg_trgm.similarity_threshold"}},
	"show_limit":           {does: depends},
	"autoinc":              {does: Draws},
	"check_foreign_key":    {uses: []use{{anyName, update.set() | remove.set()}}},
	"crosstab":             runsText, "crosstab_hash": runsText, "connectby_text": runsText, "connectby_text_serial": runsText, "xpath_table": runsText,
}

var runsText = code{does: Opaque, why: []string{"runs its argument as SQL"}}

// stateCreators are the functions in C that create state in the server process, by their extension. A function that only uses or removes
// such state is not listed, because its caller is pinned already if there is any. Some of these are declared IMMUTABLE.
var stateCreators = map[string][]string{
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

// keepers are extensions whose purpose is state in the server process. Any of their functions in C may create it.
var keepers = strings.Fields(`pg_background pg_variables session_variable`)

// createsState reports whether f, which has this name, is a function in C that leaves state which no query shows.
func (f *function) createsState(name string) bool {
	isOfKeeper := !f.immutable && (slices.Contains(keepers, f.extension) || f.symbol == "http_set_curlopt")
	return f.language == "c" && (isOfKeeper || slices.Contains(stateCreators[f.extension], name))
}

// compiled is what a function in C does.
func compiled(f *function, name string) *code {
	known := f.known()
	if c, found := exceptions[f.symbol]; found && (known || f.extension == "") {
		return &c
	}
	switch {
	case f.createsState(name):
		return &code{does: Sticks | Opaque, why: []string{"keeps state in the server process"}}
	case known, f.immutable:
		return &code{}
	}
	return &code{does: Opaque, why: []string{"written in C"}}
}

// globals find the ways in which procedural languages keep values between calls, by the beginning of the language's name.
var globals = []struct {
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

// foreignLanguage reads a body in a language other than SQL and PL/pgSQL.
func (r *reader) foreignLanguage(language string) {
	r.runsUnreadCode("written in " + language)
	for _, g := range globals {
		if strings.HasPrefix(language, g.language) && g.pattern.MatchString(string(r.l.Text())) {
			r.does(Sticks, "global variables")
		}
	}
	r.loosely()
}
