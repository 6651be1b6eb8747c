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

// MaxCustomSettings bounds how many custom settings are compared between servers. A list with more names than this may be incomplete.
const MaxCustomSettings = 128

type positionedName struct {
	name sqltext.Hash
	as   namePosition
}

// CustomSettingsReadBy returns the names of the custom settings that a text may read, at most MaxCustomSettings+1 of them. It returns nil
// unless c was fetched with ForStandbyReads. The caller must not change the slice.
func (ch *ReadClassifier) CustomSettingsReadBy(c *Catalog, text []byte) []string {
	if !c.hasStandbySafety() {
		return nil
	}
	sql, _, _ := bytes.Cut(text, []byte{0})
	key := ch.lookupVerdict(c.standbySafety, sql).key
	names, found := ch.customSettings[key]
	if found {
		return names
	}
	if ch.customSettings == nil || len(ch.customSettings) >= verdictCacheSize {
		ch.customSettings = map[uint64][]string{}
	}
	names = c.standbySafety.customSettingsOf(sql)
	ch.customSettings[key] = names
	return names
}

func (c *standbySafety) customSettingsOf(sql []byte) []string {
	names := slices.Clone(c.commonCustomSettings)
	for _, way := range [...]sqltext.ConformingStrings{sqltext.ConformingOn, sqltext.ConformingOff} {
		s := safetyScanner{safety: c, l: sqltext.NewLexer(sql), collectsSettings: true, acceptsAnyCommand: true}
		s.l.ConformingStrings = way
		s.scan()
		names = append(names, s.customSettings...)
		if bytes.IndexByte(sql, '\\') < 0 { // Without a backslash, both modes read the text alike.
			break
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return slices.Clone(names[:min(len(names), MaxCustomSettings+1)])
}

// propagateCustomSettings returns, for each node, the custom settings that are read by the node or by anything that it depends on.
func (g *standbySafetyBuilder) propagateCustomSettings() map[int32][]string {
	custom := map[int32][]string{}
	var work []int32
	add := func(node int32, names []string) {
		all, _ := sortedUnion(custom[node], names, MaxCustomSettings+1)
		if len(all) > len(custom[node]) {
			custom[node] = all
			work = append(work, node)
		}
	}
	for _, l := range g.pendingLinks {
		for _, name := range l.settingsRead {
			if g.c.reasonForSetting([]byte(name)) == ReadsCustomSetting {
				add(l.node, []string{name})
			}
		}
	}
	for ; len(work) > 0; work = work[1:] {
		for at := g.nodes.at(work[0]).lastEdge; at != 0; at = g.edges.at(at).previous {
			add(g.edges.at(at).dependent, custom[work[0]])
		}
	}
	return custom
}

// CustomSettingDefaultsQuery builds a query that returns one row for each name, in the order of names. The row has a hash of the setting's
// default, whatever value the session has set. A missing setting counts as empty, because its default becomes the empty string once any
// client of the connection has set it.
func CustomSettingDefaultsQuery(names []string) string {
	encoded := make([]string, len(names))
	for i, name := range names {
		encoded[i] = hex.EncodeToString([]byte(name))
	}
	return loginPrologue + `SELECT hashtextextended(concat(CASE WHEN current_setting(name, true) IS NOT NULL THEN set_config(name, NULL, true) END), 0)` +
		` FROM unnest('{` + strings.Join(encoded, ",") + `}'::text[]) WITH ORDINALITY AS custom(hex, place),` +
		` convert_from(decode(hex, 'hex'), 'SQL_ASCII') AS name ORDER BY place`
}
