package state

import (
	"fmt"
	"strings"
)

// A transaction may run code that Fencepost's catalog lacks. The inspection must then not wait for the next catalog, so the queries in this
// file look at that code themselves. They find it by the ID of the transaction that has written it. Their cost is bounded, because they
// look only at the objects with the highest OIDs.

const (
	newestFunctions = `(SELECT xmin AS writer, prolang, prosrc FROM pg_catalog.pg_proc WHERE oid OPERATOR(pg_catalog.>=) '16384'` +
		` AND NOT pg_catalog.pg_is_other_temp_schema(pronamespace) AND pronamespace OPERATOR(pg_catalog.<>) pg_catalog.pg_my_temp_schema()` +
		` ORDER BY oid DESC LIMIT 1000)`
	// newestCallers has a row for each trigger, default, view or other object that calls a function.
	newestCallers = `(SELECT xmin, classid, objid FROM pg_catalog.pg_depend WHERE refclassid OPERATOR(pg_catalog.=) '1255'` +
		` AND refobjid OPERATOR(pg_catalog.>=) '16384' ORDER BY refobjid DESC LIMIT 1000)`
	newestCode = `(SELECT writer, '0' AS classid, '0' AS objid FROM ` + newestFunctions + ` AS functions UNION ALL ` + newestCallers + `)`
	// isPermanent is false for a row of newestCode that belongs to a temporary table. Such a table is no new code for other sessions.
	isPermanent = `NOT EXISTS (SELECT FROM pg_catalog.pg_depend AS d WHERE d.classid OPERATOR(pg_catalog.=) code.classid` +
		` AND d.objid OPERATOR(pg_catalog.=) code.objid AND d.refclassid OPERATOR(pg_catalog.=) '1259'` +
		` AND (SELECT relpersistence FROM pg_catalog.pg_class WHERE oid OPERATOR(pg_catalog.=) d.refobjid) OPERATOR(pg_catalog.=) 't' OFFSET 0)`

	// A frozen row keeps its writer's ID, which can seem to be in the future once the IDs have wrapped around.
	isFromThePast = `pg_catalog.age(writer) OPERATOR(pg_catalog.>=) 0`
)

// LatestWriterSQL computes KnownCode.LatestWriter. Without any code, it gives FrozenTransactionId, which is older than all others.
const LatestWriterSQL = `coalesce((SELECT writer FROM (SELECT * FROM ` + newestCode + ` AS code WHERE ` + isFromThePast +
	` ORDER BY pg_catalog.age(writer) OFFSET 0) AS code WHERE ` + isPermanent + ` LIMIT 1), '2')`

// KnownCode describes the code that a catalog has. The zero value means that newer code is not looked for.
type KnownCode struct {
	// LatestWriter is the ID of the latest transaction that has created or changed a function, or an object that calls one.
	LatestWriter string
	// KeepsPrivateState says that some of the code leaves state which no query shows.
	KeepsPrivateState bool
}

// newerRows returns a FROM and a WHERE clause for the rows of a subquery that are newer than the known code.
func (k KnownCode) newerRows(subquery string) string {
	return fmt.Sprintf(`FROM %s AS code WHERE %s AND pg_catalog.age(writer) OPERATOR(pg_catalog.<) pg_catalog.age(%s::pg_catalog.xid)`,
		subquery, isFromThePast, quoteLiteralList([]string{k.LatestWriter}))
}

// newSettingsQuery returns a guessedSettingsQuery for the names in newer code that may set a custom setting.
// withExpressions adds the code of parsedCode, which doubles or triples the cost of an inspection.
func (k KnownCode) newSettingsQuery(withExpressions bool) string {
	const maySet = `set_config|set[[:space:]]+(session[[:space:]]+)?[[:alnum:]_"]+[.]`
	newer := `(SELECT prosrc AS source ` + k.newerRows(newestFunctions) + ` LIMIT 200) AS newer`
	sources := `SELECT source FROM ` + newer + ` WHERE source OPERATOR(pg_catalog.~*) '` + maySet + `'`
	if withExpressions {
		sources += ` UNION ALL ` + k.newSetConfigNamesQuery()
	}
	return guessedSettingsQuery(`(` + sources + `) AS ` + dottedNames)
}

// parsedCode has the system catalogs that store code as a parse tree, each with an expression for the trees in its row t. The whole row of
// pg_proc stands in for prosqlbody, which older servers lack.
var parsedCode = []struct{ table, trees string }{
	{"pg_proc", `CASE WHEN prosrc OPERATOR(pg_catalog.=) '' THEN t::pg_catalog.text END`},
	{"pg_rewrite", `ev_action::pg_catalog.text`},
	{"pg_policy", `pg_catalog.concat(polqual, polwithcheck)`},
	{"pg_attrdef", `adbin::pg_catalog.text`},
	{"pg_constraint", `conbin::pg_catalog.text`},
}

// newSetConfigNamesQuery returns a query for the names that the newest parse trees pass to set_config(). It decodes the trees itself,
// because pg_get_expr() and the like would wait for a lock on the table.
func (k KnownCode) newSetConfigNamesQuery() string {
	// set_config() has the OID 2078. A tree shows a text as decimal bytes, after four bytes for its length.
	const firstArgument = `:funcid 2078 [^[]*[[] (?:-?[0-9]+ ){4}((?:(?:[3-9][0-9]|1[01][0-9]|12[0-2]) )+)[]]`
	var trees []string
	for _, code := range parsedCode {
		newest := `(SELECT xmin AS writer, oid FROM pg_catalog.` + code.table + ` WHERE oid OPERATOR(pg_catalog.>=) '16384' ORDER BY oid DESC LIMIT 1000)`
		latest := `SELECT oid ` + k.newerRows(newest) + ` ORDER BY pg_catalog.age(writer) LIMIT 50`
		trees = append(trees, `SELECT `+code.trees+` FROM pg_catalog.`+code.table+` AS t WHERE oid OPERATOR(pg_catalog.=) ANY (ARRAY(`+latest+`))`)
	}
	return `SELECT (SELECT pg_catalog.string_agg(pg_catalog.chr(byte::pg_catalog.int4), '')` +
		` FROM pg_catalog.unnest(pg_catalog.string_to_array(pg_catalog.rtrim(bytes[1]), ' ')) AS byte)` +
		` FROM (` + strings.Join(trees, ` UNION ALL `) + `) AS code(tree), pg_catalog.regexp_matches(tree, '` + firstArgument + `', 'g') AS bytes`
}

// PrivateStateQuery returns a query like those of hidden_state_check.go. It has a row if newer code may leave state that no query shows.
// In most databases only a function in another language than SQL, PL/pgSQL and C can do that, or one that loads a library.
func (k KnownCode) PrivateStateQuery() string {
	const (
		prefix         = `SELECT '` + uncheckableRow + `', NULL, NULL WHERE EXISTS (SELECT `
		otherLanguages = `SELECT oid FROM pg_catalog.pg_language WHERE lanispl AND lanname OPERATOR(pg_catalog.<>) 'plpgsql'`
		loadsLibrary   = `prosrc OPERATOR(pg_catalog.~*) '[[:<:]]load[[:space:]]*[''%]'`
	)
	if k.KeepsPrivateState {
		return prefix + k.newerRows(newestCode) + ` AND ` + isPermanent + `)`
	}
	newer := `(SELECT prolang, prosrc ` + k.newerRows(newestFunctions) + ` OFFSET 0) AS newer`
	return prefix + `FROM ` + newer + ` WHERE prolang OPERATOR(pg_catalog.=) ANY (` + otherLanguages + `) OR ` + loadsLibrary + `)`
}
