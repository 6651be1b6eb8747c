package catalog

import (
	_ "embed" // the names of built-in functions
	"strings"

	"fencepost/internal/sqltext"
)

// builtinNames are the functions of PostgreSQL 12 to 19 that SQL can call, those with a form that is not immutable behind an empty line.
// One that a newer server adds is unknown, and so Opaque. TestBuiltins adds those of one version to the file.
//
//go:embed builtins.txt
var builtinNames string

// word is what is known of one without a catalog.
type word struct {
	text     string  // if the reader has a case for it
	callable bool    // a parenthesis may follow
	does     Effects // if one does
	isUnary  bool    // it is one of unaryStateful
	stays    Reason  // why a call keeps a read on the primary
	grammar  bool    // no function has the name
	part     part    // in a read
}

// stateful are the built-in functions that touch the session, with the most that they do.
var stateful = []struct {
	does  Effects
	names string
}{
	{SetsComputed | SetsLocal, "set_config"},
	{Keeps | TakesLocks | callsLock, "pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared"},
	{callsLock, "pg_advisory_xact_lock pg_advisory_xact_lock_shared pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared"},
	{Keeps, "pg_advisory_unlock pg_advisory_unlock_shared pg_advisory_unlock_all"},
	{Sticks, "setseed pg_backup_start pg_start_backup pg_replication_origin_session_setup " + slotMakers},
	{Draws, "nextval setval"},
	{ReadsSequences, "currval lastval"},
	{Opaque, sqlRunners},
}

// sqlRunners run a query that they get or build at run time.
const sqlRunners = `query_to_xml query_to_xml_and_xmlschema query_to_xmlschema table_to_xml table_to_xml_and_xmlschema schema_to_xml
	schema_to_xml_and_xmlschema database_to_xml database_to_xml_and_xmlschema ts_stat ts_rewrite`

// slotMakers make a temporary slot if their third argument says so.
const slotMakers = `pg_create_physical_replication_slot pg_create_logical_replication_slot pg_copy_physical_replication_slot
	pg_copy_logical_replication_slot`

// grammar are the words of SQL and PL/pgSQL that may stand before a parenthesis without being functions in pg_proc.
const grammar = `all analyse analyze and any array as asymmetric assert between bigint bit boolean both by case cast char character check coalesce
	columns conflict constraint content copy cube current_time current_timestamp cursor dec decimal default delete distinct do document else elseif
	elsif empty escape except exclude execute exists explain extract fetch filter first float for from greatest group grouping groups having if ilike
	in include inherits insert int integer intersect interval into is join json json_array json_arrayagg json_exists json_object json_objectagg
	json_query json_scalar json_serialize json_table json_value key lateral leading least like limit localtime localtimestamp materialized
	merge_action national nchar next normalize not nothing nullif numeric of offset on only operator options or ordinality over overlaps overlay
	partition passing path perform placing position precision query range real references reindex repeatable return returning reverse rollup row
	rows second select set sets similar smallint some stdin stdout substring symmetric table then time timestamp to trailing treat trim union
	unique update using vacuum value values varchar variadic varying when where while with within xmlattributes xmlconcat xmlelement xmlexists
	xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable zone cluster force_quote force_null force_not_null verbose`

// keywords are those for which the reader has a case.
const keywords = `abort alter analyse analyze as begin case close cluster comment copy create cursor deallocate declare default delete discard distinct
	do drop else end execute explain from grant hold import insert into join listen load loop merge only operator perform prepare reassign
	refresh reindex repack reset revoke security select set show table temp temporary then truncate unlisten update vacuum values set_config nextval setval
	setseed treat where group having order limit union intersect except ` + slotMakers

// dependent are words without parentheses whose value depends on the session.
const dependent = `current_user session_user user current_role system_user current_schema current_catalog current_date current_time
	current_timestamp localtime localtimestamp`

var words = func() (all table[word]) {
	each := func(names string, f func(w *word, name string)) {
		for name := range strings.FieldsSeq(names) {
			f(all.put(sqltext.HashOf(name)), name)
		}
	}
	immutable, others, _ := strings.Cut(builtinNames, "\n\n")
	each(immutable+" "+grammar, func(w *word, _ string) { w.callable = true })
	each(others, func(w *word, _ string) { w.callable, w.does = true, depends })
	each(keywords, func(w *word, name string) { w.text = name })
	each(dependent, func(w *word, _ string) { w.text = "current_user" })
	each(unaryStateful, func(w *word, _ string) { w.isUnary = true })
	for _, s := range conditionallyStable {
		each(s.names, func(w *word, _ string) { w.does = s.does })
	}
	for _, s := range stateful {
		each(s.names, func(w *word, _ string) { w.callable, w.does = true, s.does|depends })
	}
	each(externalFunctions, func(w *word, _ string) { w.does |= external })
	each("pg_listening_channels", func(w *word, _ string) { w.does |= ListsChannels })
	classify(&all, immutable, others)
	return all
}()

// isAboutSession reports whether a built-in function that is not immutable reads the session or the server, and not just a format.
func isAboutSession(function string) bool {
	return strings.HasPrefix(function, "current_") || strings.HasPrefix(function, "has_") || strings.HasPrefix(function, "pg_")
}

// builtin is what a call of the built-in function of a name does at most.
func builtin(name string) Effects {
	if w := words.get(sqltext.HashOf(name)); w != nil && w.callable {
		return w.does
	}
	return 0
}
