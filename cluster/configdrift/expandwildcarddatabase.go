package configdrift

import (
	"maps"
	"slices"
	"strings"
)

// wildcard is the database entry that serves all names without an entry.
const wildcard = "*"

func (m MemberSettings) databaseNames() []string {
	if m.Settings[DatabaseListKey] == "" {
		return nil
	}
	return strings.Split(m.Settings[DatabaseListKey], ListSeparator)
}

// expandWildcards gives each member with a wildcard entry the database entries that only other members have, filled in from its wildcard.
// The comparison then sees the values that are actually in force.
func expandWildcards(members []MemberSettings) []MemberSettings {
	var names []string
	for _, m := range members {
		names = append(names, m.databaseNames()...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	members = slices.Clone(members)
	for i, m := range members {
		if slices.Contains(m.databaseNames(), wildcard) {
			members[i].Settings = m.settingsWithWildcardExpanded(names)
		}
	}
	return members
}

func (m MemberSettings) settingsWithWildcardExpanded(names []string) map[string]string {
	own := slices.Sorted(slices.Values(m.databaseNames()))
	settings := maps.Clone(m.Settings)
	settings[DatabaseListKey] = strings.Join(names, ListSeparator)
	for _, key := range slices.Sorted(maps.Keys(m.Settings)) {
		setting, isOfWildcard := strings.CutPrefix(key, DatabaseListKey+"."+wildcard+".")
		if !isOfWildcard {
			continue
		}
		for _, name := range names {
			value := m.Settings[key]
			if setting == "dbname" && value == wildcard {
				value = name
			}
			if _, isOwn := slices.BinarySearch(own, name); !isOwn {
				settings[DatabaseListKey+"."+name+"."+setting] = value
			}
		}
	}
	return settings
}
