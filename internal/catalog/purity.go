package catalog

import (
	"slices"

	"fencepost/internal/sqltext"
)

// The server calls an IMMUTABLE function while it makes a plan, and keeps the result in that plan. This file finds out whether another
// client would get another result. Many built-in functions are STABLE only because of one of their forms, or because they take any
// type. For example, format() depends on TimeZone only if it is given a timestamptz.

// conditionallyStable are such functions, with what a call of them shows.
var conditionallyStable = []struct {
	does  Effects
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

// immutableWith is the number of arguments with which a function is immutable. With fewer it uses the session's default_text_search_config,
// or today's date in the case of age.
var immutableWith = map[string]int{"age": 2, "to_tsvector": 2, "to_tsquery": 2, "plainto_tsquery": 2, "phraseto_tsquery": 2,
	"websearch_to_tsquery": 2, "json_to_tsvector": 3, "jsonb_to_tsvector": 3, "ts_headline": 4}

// ofImmutable returns the effects that a function with the effects e has in addition if it is declared IMMUTABLE.
// The result only grows as e grows, so the order in which a function's callees are judged has no say.
func (e Effects) ofImmutable() Effects {
	converts := e&convertsValues != 0
	switch {
	case e&readsSession != 0, converts && e&hasTimestamptz != 0:
		return Folds | Converts
	case e&hasFormattedType != 0, converts && e&hasOtherType != 0:
		return Converts
	}
	return 0
}

const timestamptzType = 1184

var (
	// formattedTypes are money, date, timestamp, interval and timetz.
	formattedTypes = []uint32{790, 1082, 1114, 1186, 1266}
	// plainTypes have the same text under all settings: name, text and varchar, then bool, "char", the integers, oid, json, inet, char,
	// numeric, uuid, tsvector and jsonb, and then the usual arrays of those.
	plainTypes = []uint32{19, 25, 1043, 16, 18, 20, 21, 23, 26, 114, 869, 1042, 1700, 2950, 3614, 3802, 1000, 1005, 1007, 1009, 1015, 1016, 1231, 2951, 3807}
	textTypes  = []uint32{19, 25, 1042, 1043}
)

// ofTypes returns what it shows that code has values of some types.
func ofTypes(oids ...uint32) (e Effects) {
	for _, oid := range oids {
		switch {
		case oid == timestamptzType:
			e |= hasTimestamptz | hasFormattedType
		case slices.Contains(formattedTypes, oid):
			e |= hasFormattedType
		case !slices.Contains(plainTypes, oid):
			e |= hasOtherType
		}
	}
	return e
}

// followPurity takes a token of a function's body.
func (r *reader) followPurity(t, next sqltext.Token) {
	switch {
	case t.Class == sqltext.String:
		r.literal(t, next)
	case concatenates(&r.l, t):
		r.code.does |= convertsValues
	case t.IsName():
		r.typeName(t, next)
		r.withQuery(t)
	case t.Sign == ')':
		r.queries = slices.DeleteFunc(r.queries, func(q visibleQuery) bool { return q.depth > r.depth })
	}
}

// typeName notes a name that may be that of a type.
func (r *reader) typeName(t, next sqltext.Token) {
	l, c := &r.l, r.code
	switch {
	case l.Is(r.last, "at") && l.Is(t, "time"), l.Spells(t, "timezone") && next.Sign == '(':
		r.namesTimeZone = true
		c.does |= hasFormattedType
	case l.Spells(t, "timestamptz", "tstzrange"), l.Is(r.last, "with") && l.Is(t, "time"):
		c.does |= hasTimestamptz | hasFormattedType
	case l.Spells(t, "timestamp", "date", "timetz", "interval", "money", "tsrange", "daterange"):
		c.does |= hasFormattedType
	case l.Spells(t, "float", "float4", "float8", "real", "double", "bytea", "xml"):
		c.does |= hasOtherType
	case l.Spells(t, "regclass", "regtype", "regproc"):
		c.converts = true
	}
	isCast := r.lead.Class == sqltext.Cast || l.Is(r.lead, "as")
	if isCast && l.Spells(t, "text", "varchar", "character", "date", "time", "timestamp", "timestamptz") {
		c.does |= convertsValues
	}
}

// finishPurity ends a function's body. One with AT TIME ZONE is written to be independent of the session's zone. In case it is not,
// it still Converts.
func (r *reader) finishPurity() {
	if r.namesTimeZone {
		r.code.does &^= convertsValues
	}
}

// stableCall notes that a function's body calls a built-in function which leaves the session alone, but may depend on it.
func (r *reader) stableCall(w *word, t, open sqltext.Token) {
	function := r.l.Identifier(t)
	enough, hasImmutableForm := immutableWith[function]
	switch {
	case w.does != depends && r.extractsEpoch(function):
		r.code.does |= hasFormattedType
	case w.does != depends:
		r.code.does |= w.does
	case hasImmutableForm && len(r.arguments(open)) >= enough:
	case isAboutSession(function):
		r.code.does |= depends
	default:
		r.code.converts = true
	}
}

// epoch is the field of a timestamptz that is the same in every time zone.
const epoch = "epoch"

// extractsEpoch looks at the first argument of a call.
func (r *reader) extractsEpoch(function string) bool {
	if function != "extract" && function != "date_part" {
		return false
	}
	field := r.l.Peek()
	return r.l.Is(field, epoch) || string(sqltext.Lower(r.l.AppendValue(nil, field))) == epoch
}

// ofStableCall returns the effects of a call in a node tree, of a built-in function that is not immutable.
func ofStableCall(function string, f ref) Effects {
	w := words.get(sqltext.HashOf(function))
	switch {
	case w == nil || !w.callable:
		return depends
	case f.first == epoch && (function == "extract" || function == "date_part"):
		return hasFormattedType
	}
	return w.does
}

// visibleQuery is a name that WITH has given to a query.
type visibleQuery struct {
	name  sqltext.Hash
	depth int
	// from is the offset from which the name means that query. In its own body it means a table, unless the query is recursive.
	from int
}

// maxVisibleQueries bounds the time for a text with very many. Further ones count as tables.
const maxVisibleQueries = 64

// withQuery notes t if it is the name of a query of WITH.
func (r *reader) withQuery(t sqltext.Token) {
	continuesList := r.last.Sign == ',' && len(r.queries) > 0 && r.selects&r.level() == 0
	if !continuesList && !r.l.Is(r.last, "with", "recursive") || len(r.queries) == maxVisibleQueries {
		return
	}
	l := r.behind(t)
	open := l.Next()
	if open.Sign == '(' {
		for open = l.Next(); open.IsName() || open.Sign == ','; {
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
	_, end := r.split(open.End, func(*sqltext.Lexer, sqltext.Token) bool { return false })
	if open.Sign != '(' || end.Sign != ')' {
		return
	}
	query := visibleQuery{depth: r.depth, from: end.End}
	query.name, _ = r.l.Hash(t)
	if r.l.Is(r.last, "recursive") {
		query.from = t.End
	}
	r.queries = append(r.queries, query)
}

// isTable reports whether a name without a parenthesis may be a table in a FROM clause.
func (r *reader) isTable(n name, t, next sqltext.Token) bool {
	beginsItem := r.lead.Sign == ',' || r.l.Is(r.lead, "from", "join") && r.lead.Start != r.compares
	if r.froms&r.level() == 0 || next.Sign == '.' || !beginsItem {
		return false
	}
	if r.last.Sign == '.' {
		return true
	}
	isThatQuery := func(q visibleQuery) bool { return q.name == n.hash && q.from <= t.Start }
	return !r.l.Is(t, "lateral") && !slices.ContainsFunc(r.queries, isThatQuery)
}
