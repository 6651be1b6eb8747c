package state

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// quotedLists are the settings of which SET takes each item as a value of its own and quotes it (GUC_LIST_QUOTE), and whether an item
// without quotes is folded to lower case.
var quotedLists = map[string]bool{"search_path": true, "temp_tablespaces": true, "local_preload_libraries": false, "session_preload_libraries": false}

// items are the values that SET takes for a setting. A server has accepted it.
func items(x Setting) (list []string) {
	folds, isList := quotedLists[x.Name]
	if !isList {
		return []string{x.Value}
	}
	const spaces = " \t\n\r\f\v"
	for rest, more := x.Value, true; more; {
		var item string
		if rest = strings.TrimLeft(rest, spaces); strings.HasPrefix(rest, `"`) {
			l := sqltext.Lex([]byte(rest))
			t := l.Next()
			item = string(l.AppendValue(nil, t))
			_, rest, more = strings.Cut(rest[t.End:], ",")
		} else {
			item, rest, more = strings.Cut(rest, ",")
			if item = strings.TrimRight(item, spaces); folds {
				item = string(sqltext.Lower([]byte(item)))
			}
		}
		list = append(list, item)
	}
	return list
}

// Libraries returns the names in a setting such as shared_preload_libraries. A server ignores a list in which a name is empty.
func Libraries(list string) []string {
	names := items(Setting{Name: "session_preload_libraries", Value: list})
	if slices.Contains(names, "") {
		return nil
	}
	return names
}

// setStatement gives a setting its value, until the transaction ends if local.
func setStatement(x Setting, local bool) string {
	var b strings.Builder
	if b.WriteString("SET "); local {
		b.WriteString("LOCAL ")
	}
	b.WriteString(`"` + strings.ReplaceAll(x.Name, `"`, `""`) + `"`)
	for i, item := range items(x) {
		b.WriteByte("=,"[min(i, 1)])
		quoteBytes(&b, item)
	}
	return b.String()
}

// misspelt reports whether a setting may read in another way after its setStatement.
func misspelt(x Setting) bool {
	if _, isList := quotedLists[x.Name]; !isList {
		return false
	}
	list := items(x)
	quoted := func(item string) bool { return item == "" || strings.Trim(item, "abcdefghijklmnopqrstuvwxyz_") != "" }
	return x.Value != strings.Join(list, ", ") || slices.ContainsFunc(list, quoted)
}

// Respell returns the statements that give the lists in home the client's own spelling, where they read as SET has left them, and the
// names of those lists. The statements take a snapshot.
func Respell(home Settings, local bool) (statements, names []string) {
	for _, x := range home.List() {
		if !misspelt(x) {
			continue
		}
		names = append(names, x.Name)
		var b strings.Builder
		b.WriteString("SELECT ")
		SetConfig(&b, x.Name, x.Value, local)
		b.WriteString(" WHERE pg_catalog.current_setting('" + x.Name + "') OPERATOR(pg_catalog.=) pg_catalog.concat_ws(', '")
		for _, item := range items(x) {
			b.WriteString(",pg_catalog.quote_ident(")
			quoteBytes(&b, item)
			b.WriteByte(')')
		}
		b.WriteByte(')')
		statements = append(statements, b.String())
	}
	return statements, names
}
