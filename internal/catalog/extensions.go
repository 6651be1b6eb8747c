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

// keepers are extensions that keep state in the server process, and the schemas in which orafce does.
var keepers = strings.Fields(`hypopg pg_background pg_variables pldbgapi plprofiler session_variable set_user
	dbms_alert dbms_output dbms_pipe dbms_random dbms_sql plvdate plvsubst utl_file`)

// compiled is what a function in C does.
func compiled(f *function) *code {
	known := f.known()
	if c, found := exceptions[f.symbol]; found && (known || f.extension == "") {
		return &c
	}
	switch {
	case known, f.immutable:
		return &code{}
	case slices.Contains(keepers, f.extension), f.extension == "orafce" && slices.Contains(keepers, f.schema), f.symbol == "http_set_curlopt":
		return &code{does: Sticks | Opaque, why: []string{"keeps state in the server process"}}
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
