package cluster

import (
	"slices"
	"strings"
)

// newDefaults has the compared settings whose default is another one in the previous release. Members with one and the same file differ in
// them until an upgrade is over, which is no reason for an alarm.
var newDefaults = map[string]string{"on_promotion": "hold", "isolated": "auto"}

// comparableSettingsRows returns the rows of settings, from or for m, that the two members compare. If m runs the previous release, it leaves
// out those in which this member has a new default.
func (f *fleet) comparableSettingsRows(m *member, rows [][]string) [][]string {
	if !strings.HasPrefix(m.Version, OldestPeerVersion) {
		return rows
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row []string) bool {
		if len(row) == 0 {
			return false
		}
		key := row[0]
		value, hasChanged := newDefaults[key[strings.LastIndexByte(key, '.')+1:]]
		return hasChanged && f.alike[key] == value
	})
}
