package drift

import (
	"maps"
	"slices"
	"strings"
)

// wildcard is the database entry that serves all names without an entry.
const wildcard = "*"

func (m Member) databases() []string {
	if m.Settings[Databases] == "" {
		return nil
	}
	return strings.Split(m.Settings[Databases], Separator)
}

// expandWildcards gives each member with a wildcard the entries that only others have, so that the values in force are compared.
func expandWildcards(members []Member) []Member {
	var names []string
	for _, m := range members {
		names = append(names, m.databases()...)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	members = slices.Clone(members)
	for i, m := range members {
		if slices.Contains(m.databases(), wildcard) {
			members[i].Settings = m.withDatabases(names)
		}
	}
	return members
}

func (m Member) withDatabases(names []string) map[string]string {
	own := slices.Sorted(slices.Values(m.databases()))
	settings := maps.Clone(m.Settings)
	settings[Databases] = strings.Join(names, Separator)
	for _, key := range slices.Sorted(maps.Keys(m.Settings)) {
		setting, isOfWildcard := strings.CutPrefix(key, Databases+"."+wildcard+".")
		if !isOfWildcard {
			continue
		}
		for _, name := range names {
			value := m.Settings[key]
			if setting == "dbname" && value == wildcard {
				value = name
			}
			if _, isOwn := slices.BinarySearch(own, name); !isOwn {
				settings[Databases+"."+name+"."+setting] = value
			}
		}
	}
	return settings
}
