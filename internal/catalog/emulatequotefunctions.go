package catalog

import (
	"bytes"
	"slices"
	"strings"
)

// This file quotes constants exactly as PostgreSQL does, because dynamic SQL can join the result to the text next to it, as in '%I_id'.

// quotedKeywords are the keywords of PostgreSQL 12 to 19 that quote_ident quotes: all but the unreserved ones.
var quotedKeywords = strings.Fields(`all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both
	case cast char character check coalesce collate collation column concurrently constraint create cross current_catalog current_date
	current_role current_schema current_time current_timestamp current_user dec decimal default deferrable desc distinct do else end except
	exists extract false fetch float for foreign freeze from full grant greatest group grouping having ilike in initially inner inout int
	integer intersect interval into is isnull join json json_array json_arrayagg json_exists json_object json_objectagg json_query json_scalar
	json_serialize json_table json_value lateral leading least left like limit localtime localtimestamp merge_action national natural nchar
	none normalize not notnull null nullif numeric offset on only or order out outer overlaps overlay placing position precision primary real
	references returning right row select session_user setof similar smallint some substring symmetric system_user table tablesample then time
	timestamp to trailing treat trim true union unique user using values varchar variadic verbose when where window with xmlattributes
	xmlconcat xmlelement xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable`)

// quoteIdent returns the result of quote_ident.
func (b evaluatedString) quoteIdent() evaluatedString {
	if b.certainty != exactText || b.isNull {
		return computedName()
	}
	const digits, plainCharacters = "0123456789", "abcdefghijklmnopqrstuvwxyz_0123456789"
	name := string(b.text)
	isPlain := name != "" && strings.Trim(name, plainCharacters) == "" && !strings.Contains(digits, name[:1])
	if !isPlain || slices.Contains(quotedKeywords, name) {
		name = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
	}
	return evaluatedString{text: []byte(name), certainty: exactText}
}

// quoteNullable returns the result of quote_nullable.
func (b evaluatedString) quoteNullable() evaluatedString {
	switch {
	case b.certainty != exactText:
		return evaluatedString{text: []byte("'" + computedPlaceholder + "'"), certainty: safelyQuoted}
	case b.isNull:
		return evaluatedString{text: []byte("NULL"), certainty: exactText}
	}
	literal := "'" + strings.ReplaceAll(string(b.text), "'", "''") + "'"
	if bytes.Contains(b.text, []byte(`\`)) {
		literal = "E" + strings.ReplaceAll(literal, `\`, `\\`)
	}
	return evaluatedString{text: []byte(literal), certainty: exactText}
}
