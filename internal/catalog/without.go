package catalog

import (
	"slices"

	"fencepost/internal/ownsql"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file has what Fencepost knows about a database whose catalog it has not read.

var (
	// None stands in for a catalog that is not known. It has no objects, so every function that is not built in is Opaque.
	None = &Catalog{identity: new(byte), reaches: []Reach{{}}}
	// TextOnly is the catalog for session_isolation = "text". It takes all code of the database to be harmless.
	TextOnly = &Catalog{identity: new(byte), reaches: []Reach{{}}, cached: true, trustsEveryCall: true}
)

// SampleQuery returns the source of those of the newest functions that may change a setting, for GuessSettings. Its cost does not depend
// on the size of the database.
var SampleQuery = ownsql.Prologue + ownsql.CatalogOnly + ` /* fencepost: login */;SET LOCAL lock_timeout = '20ms';` +
	`SELECT ` + raw(`source`) + ` FROM (SELECT substr(prosrc, 1, 8192) AS source FROM pg_proc WHERE oid >= 16384 ORDER BY oid DESC LIMIT 1000) AS newest` +
	` WHERE strpos(lower(source), 'set') > 0 LIMIT 200`

// GuessSettings returns what may be names of custom settings in a row of SampleQuery.
func GuessSettings(columns [][]byte) []string {
	r := reader{source: source{l: sqltext.Lex(row(columns).raw(0))}}
	r.guess()
	return r.Guesses
}

// CallsStick reports whether a client must keep its connection because it has called some functions, which lead to these sources.
func CallsStick(functions []string, sources []state.Source) bool {
	keepsConnection := func(function string) bool { return function == "dblink_connect" || function == "dblink_connect_u" }
	sticks := func(s state.Source) bool {
		if s.Language == "c" || s.Language == "internal" { // Their source is only a symbol.
			return false
		}
		var found code
		readSource(&found, s.Text, s.Language)
		return found.does&(Sticks|SetsComputed) != 0 || slices.ContainsFunc(found.calls, keepsConnection)
	}
	return slices.ContainsFunc(functions, keepsConnection) || slices.ContainsFunc(sources, sticks)
}

// maxLoginFunctions is the LIMIT of LoginCodeQuery.
const maxLoginFunctions = 100

// LoginCodeQuery returns the functions of the login triggers and those that they call by name, for ReachOfLoginCode.
var LoginCodeQuery = ownsql.Prologue + ownsql.CatalogOnly + ` /* fencepost: login */;` +
	`WITH RECURSIVE f AS (SELECT prolang, prosrc FROM pg_proc WHERE oid = ANY (ARRAY(SELECT evtfoid FROM ` + loginTriggers + `))` +
	` UNION SELECT called.* FROM f, LATERAL (SELECT prolang, prosrc FROM pg_proc WHERE pronamespace <> 11` +
	` AND (prolang <> 13 OR provolatile <> 'i') AND proname = ANY (ARRAY(` +
	`SELECT unnest(ARRAY[m[1], lower(m[1])])::name FROM regexp_matches(f.prosrc, '([[:alnum:]_]+)"?[[:space:]]*[(]', 'g') AS m)) OFFSET 0) AS called)` +
	` SELECT (SELECT lanname FROM pg_language WHERE oid = prolang), ` + raw(`prosrc`) + ` FROM f LIMIT 100`

// ReachOfLoginCode is like AtLogin for the rows of LoginCodeQuery. It misses code that these functions run without naming it.
func ReachOfLoginCode(rows [][][]byte) (reach Reach) {
	if len(rows) >= maxLoginFunctions {
		reach.Does = Opaque
	}
	for _, columns := range rows {
		language, body := row(columns).text(0), row(columns).raw(1)
		if len(body) == 0 { // BEGIN ATOMIC
			reach.Does |= Opaque
		}
		var found code
		readSource(&found, body, language)
		slices.Sort(found.settings)
		reach.Add(Reach{Does: found.does &^ depends, Settings: slices.Compact(found.settings), Guesses: found.guesses})
	}
	return reach
}
