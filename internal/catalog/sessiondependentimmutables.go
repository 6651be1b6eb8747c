package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// The server calls an IMMUTABLE function with constant arguments while it makes a plan, and keeps the result in that plan. This file finds
// out whether the function would give another client a different result. Many built-in functions are STABLE only because of one of their
// overloads, or because they accept any type. For example, format() depends on TimeZone only if it is given a timestamptz.

// typeDependentBuiltins are the built-in functions that depend on the session only for some types of arguments. Each group has the flags
// that a call adds: whether it converts values, and which types it may involve.
var typeDependentBuiltins = []struct {
	does  EffectFlags
	names string
}{
	{0, `length numeric generate_series convert_from pg_column_size`},
	// The arguments of these may be the results of other functions, whose types are not known here.
	{convertsValues | hasOtherType, `convert convert_to pg_typeof format concat concat_ws anytextcat textanycat array_to_string quote_literal quote_nullable
		to_json to_jsonb row_to_json array_to_json json_build_array json_build_object jsonb_build_array jsonb_build_object
		json_agg json_agg_strict jsonb_agg jsonb_agg_strict json_object_agg json_object_agg_strict json_object_agg_unique
		json_object_agg_unique_strict json_to_record json_to_recordset jsonb_to_record jsonb_to_recordset`},
	{convertsValues | hasFormattedType, `date time timetz timestamp date_add date_subtract date_part date_trunc extract to_char to_date to_number money
		json_populate_record json_populate_recordset jsonb_populate_record jsonb_populate_recordset`},
	{hasFormattedType, `timezone overlaps make_date make_interval make_timestamp timestamptz_pl_interval timestamptz_mi_interval`},
	{hasFormattedType | hasTimestamptz, `timestamptz make_timestamptz to_timestamp`},
}

// immutableArgCount has, for some built-in functions, the number of arguments from which a call is certainly immutable. A call with fewer
// may use the session's default_text_search_config, or today's date in the case of age.
var immutableArgCount = map[string]int{"age": 2, "to_tsvector": 2, "to_tsquery": 2, "plainto_tsquery": 2, "phraseto_tsquery": 2,
	"websearch_to_tsquery": 2, "json_to_tsvector": 3, "jsonb_to_tsvector": 3, "ts_headline": 4}

// planEffectsIfImmutable returns the effects on cached plans that a function with the effects e gains if it is declared IMMUTABLE. A plan
// may keep the result of such a function, even if it depends on the session. More flags in e never give fewer flags in the result, so the
// effects of the function's callees may be added in any order.
func (e EffectFlags) planEffectsIfImmutable() EffectFlags {
	converts := e&convertsValues != 0
	switch {
	case e&readsSession != 0, converts && e&hasTimestamptz != 0:
		return FoldsSessionValue | PlanDependsOnFormats
	case e&hasFormattedType != 0, converts && e&hasOtherType != 0:
		return PlanDependsOnFormats
	}
	return 0
}

const timestamptzOID = 1184

var (
	// formatDependentTypes are money, date, timestamp, interval and timetz.
	formatDependentTypes = []uint32{790, 1082, 1114, 1186, 1266}
	// formatIndependentTypes are the types whose text form is the same under all settings. In order, they are name, text, varchar, bool,
	// "char", the integers, oid, json, inet, char, numeric, uuid, tsvector and jsonb, followed by the common arrays of these types.
	formatIndependentTypes = []uint32{19, 25, 1043, 16, 18, 20, 21, 23, 26, 114, 869, 1042, 1700, 2950, 3614, 3802, 1000, 1005, 1007, 1009, 1015, 1016, 1231, 2951, 3807}
	textTypes              = []uint32{19, 25, 1042, 1043}
)

// flagsOfTypes returns the flags for code that handles values of the given types: any of hasTimestamptz, hasFormattedType and hasOtherType.
func flagsOfTypes(oids ...uint32) (e EffectFlags) {
	for _, oid := range oids {
		switch {
		case oid == timestamptzOID:
			e |= hasTimestamptz | hasFormattedType
		case slices.Contains(formatDependentTypes, oid):
			e |= hasFormattedType
		case !slices.Contains(formatIndependentTypes, oid):
			e |= hasOtherType
		}
	}
	return e
}

// trackSessionDependence examines the token t of a function's body for signs that the function's result depends on the session.
func (r *sqlAnalyzer) trackSessionDependence(t, next sqltext.Token) {
	switch {
	case t.Class == sqltext.String:
		r.analyzeLiteral(t, next)
	case isConcatOperator(&r.l, t):
		r.body.flags |= convertsValues
	case t.IsName():
		r.analyzeTypeName(t, next)
		r.trackCTEName(t)
	case t.Char == ')':
		r.ctes = slices.DeleteFunc(r.ctes, func(q visibleCTE) bool { return q.depth > r.depth })
	}
}

// analyzeTypeName adds flags to the body's analysis if the name t may be a type whose conversions depend on the session, or is part of AT
// TIME ZONE.
func (r *sqlAnalyzer) analyzeTypeName(t, next sqltext.Token) {
	l, c := &r.l, r.body
	switch {
	case l.Is(r.last, "at") && l.Is(t, "time"), l.IsNamed(t, "timezone") && next.Char == '(':
		r.sawAtTimeZone = true
		c.flags |= hasFormattedType
	case l.IsNamed(t, "timestamptz", "tstzrange"), l.Is(r.last, "with") && l.Is(t, "time"):
		c.flags |= hasTimestamptz | hasFormattedType
	case l.IsNamed(t, "timestamp", "date", "timetz", "interval", "money", "tsrange", "daterange"):
		c.flags |= hasFormattedType
	case l.IsNamed(t, "float", "float4", "float8", "real", "double", "bytea", "xml"):
		c.flags |= hasOtherType
	case l.IsNamed(t, "regclass", "regtype", "regproc"):
		c.mayDependOnSettings = true
	}
	isCast := r.beforeName.Class == sqltext.Cast || l.Is(r.beforeName, "as")
	if isCast && l.IsNamed(t, "text", "varchar", "character", "date", "time", "timestamp", "timestamptz") {
		c.flags |= convertsValues
	}
}

// finishSessionDependence adjusts the flags at the end of a function's body. If the body has AT TIME ZONE, its author is assumed to have
// made it independent of the session's time zone, so the flag for conversions of values (convertsValues) is cleared. That assumption may be
// wrong, so hasFormattedType stays, which still marks cached plans as PlanDependsOnFormats.
func (r *sqlAnalyzer) finishSessionDependence() {
	if r.sawAtTimeZone {
		r.body.flags &^= convertsValues
	}
}

// analyzeStableCall records a call, in a function's body, of a built-in function that does not change the session but may depend on it. t
// is the function's name, and open is the parenthesis after it.
func (r *sqlAnalyzer) analyzeStableCall(w *builtinWord, t, open sqltext.Token) {
	function := r.l.Identifier(t)
	enough, hasImmutableForm := immutableArgCount[function]
	switch {
	case w.flags != sessionDependent && r.extractsEpoch(function):
		r.body.flags |= hasFormattedType
	case w.flags != sessionDependent:
		r.body.flags |= w.flags
	case hasImmutableForm && len(r.callArguments(open)) >= enough:
	case readsSessionOrServer(function):
		r.body.flags |= sessionDependent
	default:
		r.body.mayDependOnSettings = true
	}
}

// epochField is the field of a timestamptz that is the same in every time zone.
const epochField = "epoch"

// extractsEpoch reports whether the current call is an extract or date_part whose first argument is epochField.
func (r *sqlAnalyzer) extractsEpoch(function string) bool {
	if function != "extract" && function != "date_part" {
		return false
	}
	field := r.l.Peek()
	return r.l.Is(field, epochField) || string(sqltext.LowerInPlace(r.l.AppendUnquoted(nil, field))) == epochField
}

// flagsOfBuiltinCall returns the effects of the call f, which was found in a parse tree that PostgreSQL has stored (pg_node_tree). function
// is the name of a built-in function that is not immutable.
func flagsOfBuiltinCall(function string, f objectRef) EffectFlags {
	w := builtinWords.get(sqltext.HashName(function))
	switch {
	case w == nil || !w.isCallable:
		return sessionDependent
	case f.firstTextArg == epochField && (function == "extract" || function == "date_part"):
		return hasFormattedType
	}
	return w.flags
}

// visibleCTE is the name of a WITH query that is in scope.
type visibleCTE struct {
	name  sqltext.Hash
	depth int
	// visibleFrom is the offset from which the name means the WITH query. In the query's own body the name means a table, unless the query
	// is recursive.
	visibleFrom int
}

// maxVisibleCTEs limits the time spent on a text with very many WITH queries. The names of any further queries count as tables.
const maxVisibleCTEs = 64

// trackCTEName adds t to r.ctes if it is the name that a WITH clause gives to a query.
func (r *sqlAnalyzer) trackCTEName(t sqltext.Token) {
	continuesList := r.last.Char == ',' && len(r.ctes) > 0 && r.selectLevels&r.depthBit() == 0
	if !continuesList && !r.l.Is(r.last, "with", "recursive") || len(r.ctes) == maxVisibleCTEs {
		return
	}
	l := r.lexerAfter(t)
	open := l.Next()
	if open.Char == '(' {
		for open = l.Next(); open.IsName() || open.Char == ','; {
			open = l.Next()
		}
		open = l.Next()
	}
	if !l.Is(open, "as") {
		return
	}
	for open = l.Next(); l.Is(open, "not", "materialized"); {
		open = l.Next()
	}
	_, end := r.splitTopLevel(open.End, func(*sqltext.Lexer, sqltext.Token) bool { return false })
	if open.Char != '(' || end.Char != ')' {
		return
	}
	query := visibleCTE{depth: r.depth, visibleFrom: end.End}
	query.name, _ = r.l.Hash(t)
	if r.l.Is(r.last, "recursive") {
		query.visibleFrom = t.End
	}
	r.ctes = append(r.ctes, query)
}

// mayBeFromTable reports whether a name without a parenthesis may be a table in a FROM clause.
func (r *sqlAnalyzer) mayBeFromTable(n hashedName, t, next sqltext.Token) bool {
	beginsItem := r.beforeName.Char == ',' || r.l.Is(r.beforeName, "from", "join") && r.beforeName.Start != r.distinctFromOffset
	if r.fromLevels&r.depthBit() == 0 || next.Char == '.' || !beginsItem {
		return false
	}
	if r.last.Char == '.' {
		return true
	}
	isThatQuery := func(q visibleCTE) bool { return q.name == n.hash && q.visibleFrom <= t.Start }
	return !r.l.Is(t, "lateral") && !slices.ContainsFunc(r.ctes, isThatQuery)
}
