package catalog

import (
	"slices"

	"fencepost/internal/ownsql"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file has what Fencepost knows about a database whose catalog it has not read.

var (
	// NotLoaded is used in place of a catalog that has not been fetched. It has no objects, so a call of any function that is not built in
	// counts as RunsOpaqueCode.
	NotLoaded = &Catalog{instanceID: new(byte), effects: []SideEffects{{}}}
	// AssumeHarmless is the catalog for session_isolation = "text". It assumes that no code in the database has side effects.
	AssumeHarmless = &Catalog{instanceID: new(byte), effects: []SideEffects{{}}, hasCachedSequences: true, trustsEveryCall: true}
)

// FunctionSampleQuery returns the source of some of the newest functions, namely those that may change or read a setting. It then
// returns the arguments of current_setting in the newest policies, defaults and views, in a second column. Its rows are for
// GuessSettingNames. Its cost does not depend on the size of the database.
var FunctionSampleQuery = ownsql.Prologue + ownsql.SetSafeSearchPath + ` /* fencepost: login */;SET LOCAL lock_timeout = '20ms';` +
	`SELECT ` + escapedSQL(`source`) + ` FROM (SELECT substr(prosrc, 1, 8192) AS source FROM pg_proc WHERE oid >= 16384 ORDER BY oid DESC LIMIT 1000) AS newest` +
	` WHERE strpos(lower(source), 'set') > 0 LIMIT 200;` +
	`SELECT DISTINCT NULL, argument[1] FROM ((SELECT concat(polqual, polwithcheck) FROM pg_policy ORDER BY oid DESC LIMIT 1000)` +
	` UNION ALL (SELECT adbin::text FROM pg_attrdef ORDER BY oid DESC LIMIT 1000)` +
	` UNION ALL (SELECT CASE WHEN pg_column_size(ev_action) < 8192 THEN ev_action::text END FROM pg_rewrite WHERE oid >= '16384' ORDER BY oid DESC LIMIT 100))` +
	` AS newest(tree), regexp_matches(tree, ':funcid (?:2077|3294) [^}]*(:constvalue [^}]*)', 'g') AS argument LIMIT 64`

// GuessSettingNames returns the words in a row of FunctionSampleQuery that may be names of custom settings.
func GuessSettingNames(columns [][]byte) []string {
	if len(columns) == 2 {
		if name := datumText(columns[1]); sqltext.IsCustomSettingName(name) {
			return []string{string(sqltext.LowerInPlace(name))}
		}
		return nil
	}
	r := sqlAnalyzer{sourceText: sourceText{l: sqltext.NewLexer(resultRow(columns).unescaped(0))}}
	r.guessSettingNames()
	return r.GuessedSettings
}

// CallsLeaveHiddenState reports whether a client must stay pinned to its connection after calling the named functions. sources has the
// source code that the calls lead to.
func CallsLeaveHiddenState(functions []string, sources []state.FunctionSource) bool {
	keepsConnection := func(function string) bool { return function == "dblink_connect" || function == "dblink_connect_u" }
	leavesHiddenState := func(s state.FunctionSource) bool {
		if s.Language == "c" || s.Language == "internal" { // The source of such a function is only a C symbol.
			return false
		}
		var found bodyAnalysis
		analyzeFunctionSource(&found, s.Text, s.Language)
		return found.flags&(LeavesHiddenState|SetsComputedName) != 0 || slices.ContainsFunc(found.userCalls, keepsConnection)
	}
	return slices.ContainsFunc(functions, keepsConnection) || slices.ContainsFunc(sources, leavesHiddenState)
}

// maxLoginFunctions is the LIMIT of LoginTriggerCodeQuery.
const maxLoginFunctions = 100

// LoginTriggerCodeQuery returns the language and source of the login triggers' functions, and of the functions that these call by name. Its
// rows are for EffectsOfLoginTriggerCode.
var LoginTriggerCodeQuery = ownsql.Prologue + ownsql.SetSafeSearchPath + ` /* fencepost: login */;` +
	`WITH RECURSIVE f AS (SELECT prolang, prosrc FROM pg_proc WHERE oid = ANY (ARRAY(SELECT evtfoid FROM ` + loginTriggersSQL + `))` +
	` UNION SELECT called.* FROM f, LATERAL (SELECT prolang, prosrc FROM pg_proc WHERE pronamespace <> 11` +
	` AND (prolang <> 13 OR provolatile <> 'i') AND proname = ANY (ARRAY(` +
	`SELECT unnest(ARRAY[m[1], lower(m[1])])::name FROM regexp_matches(f.prosrc, '([[:alnum:]_]+)"?[[:space:]]*[(]', 'g') AS m)) OFFSET 0) AS called)` +
	` SELECT (SELECT lanname FROM pg_language WHERE oid = prolang), ` + escapedSQL(`prosrc`) + ` FROM f LIMIT 100`

// EffectsOfLoginTriggerCode returns the side effects of the login triggers, like Catalog.LoginTriggerEffects, but from the rows of
// LoginTriggerCodeQuery. It misses code that the functions run without naming it.
func EffectsOfLoginTriggerCode(rows [][][]byte) (effects SideEffects) {
	if len(rows) >= maxLoginFunctions {
		effects.Flags = RunsOpaqueCode
	}
	for _, columns := range rows {
		language, body := resultRow(columns).text(0), resultRow(columns).unescaped(1)
		if len(body) == 0 { // A BEGIN ATOMIC function has no source text.
			effects.Flags |= RunsOpaqueCode
		}
		var found bodyAnalysis
		analyzeFunctionSource(&found, body, language)
		if found.flags&RunsOpaqueCode == 0 {
			found.guessedSettings = nil
		}
		slices.Sort(found.changedSettings)
		effects.Merge(SideEffects{
			Flags:           found.flags &^ sessionDependent,
			ChangedSettings: slices.Compact(found.changedSettings),
			GuessedSettings: found.guessedSettings,
		})
	}
	return effects
}
