package catalog

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// The default of a custom setting such as app.region may come from a server's own configuration file. PostgreSQL does not list such
// settings, so they can be compared only by name. This file finds the names that a text reads, and has the query for their defaults.

// MaxCustomSettings bounds how many are compared. A longer list of names may be incomplete.
const MaxCustomSettings = 128

type usedName struct {
	name sqltext.Hash
	as   usage
}

// CustomSettings returns the names of those that a text reads. The caller must not change them.
func (ch *Chooser) CustomSettings(c *Catalog, text []byte) []string {
	if !c.forReads() {
		return nil
	}
	sql, _, _ := bytes.Cut(text, []byte{0})
	key := ch.verdict(c.choice, sql).key
	names, found := ch.customSettings[key]
	if found {
		return names
	}
	if ch.customSettings == nil || len(ch.customSettings) >= remembered {
		ch.customSettings = map[uint64][]string{}
	}
	names = c.choice.customSettingsOf(sql)
	ch.customSettings[key] = names
	return names
}

func (c *choice) customSettingsOf(sql []byte) []string {
	names := slices.Clone(c.customAlways)
	for _, way := range [...]sqltext.Conforming{sqltext.Conforms, sqltext.Escapes} {
		s := scanner{choice: c, l: sqltext.Lex(sql), listsSettings: true, takesAnyCommand: true}
		s.l.Conforming = way
		s.run()
		names = append(names, s.customSettings...)
		if bytes.IndexByte(sql, '\\') < 0 { // Both ways read the same.
			break
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return slices.Clone(names[:min(len(names), MaxCustomSettings+1)])
}

// spreadCustomSettings returns, for each node, the custom settings that are read by it or by anything that it needs.
func (g *choiceBuilder) spreadCustomSettings() map[int32][]string {
	custom := map[int32][]string{}
	var work []int32
	add := func(node int32, names []string) {
		all, _ := union(custom[node], names, MaxCustomSettings+1)
		if len(all) > len(custom[node]) {
			custom[node] = all
			work = append(work, node)
		}
	}
	for _, l := range g.links {
		for _, name := range l.settings {
			if g.c.setting([]byte(name)) == CustomSetting {
				add(l.node, []string{name})
			}
		}
	}
	for ; len(work) > 0; work = work[1:] {
		for at := g.nodes.at(work[0]).lastEdge; at != 0; at = g.edges.at(at).previous {
			add(g.edges.at(at).user, custom[work[0]])
		}
	}
	return custom
}

// CustomDefaultsQuery returns one row for each name, in their order, with a hash of its default whatever the session has set. A missing
// setting counts as empty, because it becomes that once any client of the connection has set it.
func CustomDefaultsQuery(names []string) string {
	encoded := make([]string, len(names))
	for i, name := range names {
		encoded[i] = hex.EncodeToString([]byte(name))
	}
	return loginPrologue + `SELECT hashtextextended(concat(CASE WHEN current_setting(name, true) IS NOT NULL THEN set_config(name, NULL, true) END), 0)` +
		` FROM unnest('{` + strings.Join(encoded, ",") + `}'::text[]) WITH ORDINALITY AS custom(hex, place),` +
		` convert_from(decode(hex, 'hex'), 'SQL_ASCII') AS name ORDER BY place`
}
