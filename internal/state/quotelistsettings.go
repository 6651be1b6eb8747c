package state

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// quotedListSettings has the list settings for which SET takes each item as a separate value and quotes it (GUC_LIST_QUOTE). The map's
// value says whether an unquoted item is folded to lower case.
var quotedListSettings = map[string]bool{"search_path": true, "temp_tablespaces": true, "local_preload_libraries": false, "session_preload_libraries": false}

// splitListSetting returns the values to pass to SET for a setting: the items if it is among the quotedListSettings, and otherwise the
// whole value. The value must be one that a server has accepted.
func splitListSetting(x Setting) (list []string) {
	folds, isList := quotedListSettings[x.Name]
	if !isList {
		return []string{x.Value}
	}
	const spaces = " \t\n\r\f\v"
	for rest, more := x.Value, true; more; {
		var item string
		rest = strings.TrimLeft(rest, spaces)
		if strings.HasPrefix(rest, `"`) {
			l := sqltext.NewLexer([]byte(rest))
			t := l.Next()
			item = string(l.AppendUnquoted(nil, t))
			_, rest, more = strings.Cut(rest[t.End:], ",")
		} else {
			item, rest, more = strings.Cut(rest, ",")
			item = strings.TrimRight(item, spaces)
			if folds {
				item = string(sqltext.LowerInPlace([]byte(item)))
			}
		}
		list = append(list, item)
	}
	return list
}

// ParseLibraryList returns the names in a setting such as shared_preload_libraries. It returns nil if one of the names is empty, because a
// server ignores such a list.
func ParseLibraryList(list string) []string {
	names := splitListSetting(Setting{Name: "session_preload_libraries", Value: list})
	if slices.Contains(names, "") {
		return nil
	}
	return names
}

// setStatement returns the SET statement that gives a setting its value. If local is true, it is a SET LOCAL.
func setStatement(x Setting, local bool) string {
	var b strings.Builder
	b.WriteString("SET ")
	if local {
		b.WriteString("LOCAL ")
	}
	b.WriteString(`"` + strings.ReplaceAll(x.Name, `"`, `""`) + `"`)
	for i, item := range splitListSetting(x) {
		b.WriteByte("=,"[min(i, 1)])
		quoteBytes(&b, item)
	}
	return b.String()
}

// setChangesSpelling reports whether the server may show a different spelling than x.Value after the setStatement for x.
func setChangesSpelling(x Setting) bool {
	if _, isList := quotedListSettings[x.Name]; !isList {
		return false
	}
	list := splitListSetting(x)
	quoted := func(item string) bool { return item == "" || strings.Trim(item, "abcdefghijklmnopqrstuvwxyz_") != "" }
	return x.Value != strings.Join(list, ", ") || slices.ContainsFunc(list, quoted)
}

// RestoreListSpellingSQL returns statements that make list settings such as search_path read exactly as in the client's startup settings,
// since SET may change their quotes and spaces. It covers only the settings that SET may spell differently, and also returns their names.
// Each statement changes its setting only if the value is still spelled as SET has left it. The statements take a snapshot.
func RestoreListSpellingSQL(startup Settings, local bool) (statements, names []string) {
	for _, x := range startup.List() {
		if !setChangesSpelling(x) {
			continue
		}
		names = append(names, x.Name)
		var b strings.Builder
		b.WriteString("SELECT ")
		SetConfig(&b, x.Name, x.Value, local)
		b.WriteString(" WHERE pg_catalog.current_setting('" + x.Name + "') OPERATOR(pg_catalog.=) pg_catalog.concat_ws(', '")
		for _, item := range splitListSetting(x) {
			b.WriteString(",pg_catalog.quote_ident(")
			quoteBytes(&b, item)
			b.WriteByte(')')
		}
		b.WriteByte(')')
		statements = append(statements, b.String())
	}
	return statements, names
}
