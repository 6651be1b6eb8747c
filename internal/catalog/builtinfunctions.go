package catalog

import (
	_ "embed" // the names of built-in functions
	"strings"

	"fencepost/internal/sqltext"
)

// builtinNames lists the functions of PostgreSQL 12 to 19 that SQL can call. The immutable functions come first. After an empty line follow
// the functions with an overload that is not immutable. A function that a newer server adds is unknown, so a call of it counts as
// RunsOpaqueCode. TestBuiltins adds the functions of one server version to the file.
//
//go:embed builtins.txt
var builtinNames string

// builtinWord is what is known about a keyword, or about the name of a built-in function, without a catalog.
type builtinWord struct {
	keyword       string             // the word itself if it is one of analyzerKeywords; "current_user" for all sessionValueKeywords
	isCallable    bool               // the word may be followed by a parenthesis
	flags         EffectFlags        // the effects of a call
	isUnary       bool               // it is one of unaryStatefulBuiltins
	primaryReason NeedsPrimaryReason // why a call keeps a read on the primary
	isGrammarOnly bool               // a keyword that is not also the name of a function
	keywordClass  keywordClass       // how safetyScanner treats the word in a read
}

// statefulBuiltins are the built-in functions that may change or use session state, with the effects that a call may have on the session.
var statefulBuiltins = []struct {
	does  EffectFlags
	names string
}{
	{SetsComputedName | MayChangeParsing, "set_config"},
	{ChangesSessionObjects | MayTakeSessionLock | callsAdvisoryLock, "pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared"},
	{callsAdvisoryLock, "pg_advisory_xact_lock pg_advisory_xact_lock_shared pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared"},
	{ChangesSessionObjects, "pg_advisory_unlock pg_advisory_unlock_shared pg_advisory_unlock_all"},
	{LeavesHiddenState, "setseed " + slotCreatingFunctions},
	{LeavesHiddenState | LeavesPrivateState, "pg_backup_start pg_start_backup pg_replication_origin_session_setup"},
	{AdvancesSequence, "nextval setval"},
	{ReadsCurrval, "currval lastval"},
	{RunsOpaqueCode, sqlRunningFunctions},
}

// sqlRunningFunctions are the built-in functions that run a query which they receive or build at run time.
const sqlRunningFunctions = `query_to_xml query_to_xml_and_xmlschema query_to_xmlschema table_to_xml table_to_xml_and_xmlschema schema_to_xml
	schema_to_xml_and_xmlschema database_to_xml database_to_xml_and_xmlschema ts_stat ts_rewrite`

// slotCreatingFunctions create a replication slot. The slot is temporary if their third argument is true. Without that argument, a
// copy is temporary if its source is.
const slotCreatingFunctions = `pg_create_physical_replication_slot pg_create_logical_replication_slot pg_copy_physical_replication_slot
	pg_copy_logical_replication_slot`

// grammarWords are the words of SQL and PL/pgSQL that the grammar allows before a parenthesis, whether or not pg_proc has a function of
// that name.
const grammarWords = `all analyse analyze and any array as asymmetric assert between bigint bit boolean both by case cast char character check coalesce
	columns conflict constraint content copy cube current_time current_timestamp cursor dec decimal default delete distinct do document else elseif
	elsif empty escape except exclude execute exists explain extract fetch filter first float for from greatest group grouping groups having if ilike
	in include inherits insert int integer intersect interval into is join json json_array json_arrayagg json_exists json_object json_objectagg
	json_query json_scalar json_serialize json_table json_value key lateral leading least like limit localtime localtimestamp materialized
	merge_action national nchar next normalize not nothing nullif numeric of offset on only operator options or ordinality over overlaps overlay
	partition passing path perform placing position precision query range real references reindex repeatable return returning reverse rollup row
	rows second select set sets similar smallint some stdin stdout substring symmetric table then time timestamp to trailing treat trim union
	unique update using vacuum value values varchar variadic varying when where while with within xmlattributes xmlconcat xmlelement xmlexists
	xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable zone cluster force_quote force_null force_not_null verbose`

// analyzerKeywords are the words for which sqlAnalyzer has a special case.
const analyzerKeywords = `abort alter analyse analyze as begin case close cluster comment copy create cursor deallocate declare default delete discard distinct
	do drop else end execute explain from grant hold import insert into join listen load loop merge only operator perform prepare reassign
	refresh reindex repack reset revoke security select set show table temp temporary then truncate unlisten update vacuum values set_config nextval setval
	setseed treat where group having order limit union intersect except ` + slotCreatingFunctions

// sessionValueKeywords are words without parentheses whose value depends on the session.
const sessionValueKeywords = `current_user session_user user current_role system_user current_schema current_catalog current_date current_time
	current_timestamp localtime localtimestamp`

// builtinWords has an entry for each keyword and built-in function that this package knows.
var builtinWords = func() (all nameTable[builtinWord]) {
	each := func(names string, f func(w *builtinWord, name string)) {
		for name := range strings.FieldsSeq(names) {
			f(all.getOrAdd(sqltext.HashName(name)), name)
		}
	}
	immutable, others, _ := strings.Cut(builtinNames, "\n\n")
	each(immutable+" "+grammarWords, func(w *builtinWord, _ string) { w.isCallable = true })
	each(others, func(w *builtinWord, _ string) {
		w.isCallable = true
		w.flags = sessionDependent
	})
	each(analyzerKeywords, func(w *builtinWord, name string) { w.keyword = name })
	each(sessionValueKeywords, func(w *builtinWord, _ string) { w.keyword = "current_user" })
	each(unaryStatefulBuiltins, func(w *builtinWord, _ string) { w.isUnary = true })
	for _, s := range typeDependentBuiltins {
		each(s.names, func(w *builtinWord, _ string) { w.flags = s.does })
	}
	for _, s := range statefulBuiltins {
		each(s.names, func(w *builtinWord, _ string) {
			w.isCallable = true
			w.flags = s.does | sessionDependent
		})
	}
	each(externalFunctions, func(w *builtinWord, _ string) { w.flags |= hasExternalEffect })
	each("pg_listening_channels", func(w *builtinWord, _ string) { w.flags |= ListsListenChannels })
	addStandbySafety(&all, immutable, others)
	return all
}()

// readsSessionOrServer guesses from its name whether a built-in function that is not immutable reads the state of the session or the
// server, rather than only a formatting setting.
func readsSessionOrServer(function string) bool {
	return strings.HasPrefix(function, "current_") || strings.HasPrefix(function, "has_") || strings.HasPrefix(function, "pg_")
}

// effectsOfBuiltin returns all the effects that a call of the named built-in function may have. It returns 0 for an unknown name.
func effectsOfBuiltin(name string) EffectFlags {
	if w := builtinWords.get(sqltext.HashName(name)); w != nil && w.isCallable {
		return w.flags
	}
	return 0
}
