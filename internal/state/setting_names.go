package state

import (
	"slices"
	"strings"
)

// maxSettingNames bounds a SettingNames, because clients can make up any number of names.
const maxSettingNames = 256

// SettingNames is a sorted set of the names of custom settings, in lower case.
type SettingNames []string

// Has reports whether the set contains name.
func (s SettingNames) Has(name string) bool {
	_, found := slices.BinarySearch(s, name)
	return found
}

// Add adds a name unless the set is full, and reports whether the name is new.
func (s *SettingNames) Add(name string) (isNew bool) {
	at, found := slices.BinarySearch(*s, name)
	if found || len(*s) >= maxSettingNames {
		return false
	}
	*s = slices.Insert(*s, at, strings.Clone(name))
	return true
}
