package catalog

import (
	"maps"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// Code that cannot be analysed may set a custom setting under any name, and the server cannot list such settings. But a value matters only
// if something reads it. This file collects the names that the database's code reads, so that a session can be asked for those.

// maxQuotedSettings limits how many names are guessed from the strings in a database's code.
const maxQuotedSettings = 256

// CustomSettingsRead returns the sorted names of the custom settings that the database's code may read. c may be nil. The caller must not
// change the slice.
func (c *Catalog) CustomSettingsRead() []string {
	if c == nil {
		return nil
	}
	return c.customSettingsRead
}

// findSettingReads sets c.settingsRead from the source of a function.
func (c *bodyAnalysis) findSettingReads(source []byte) {
	for word := range strings.FieldsSeq(string(sqltext.AppendSettingsRead(nil, source))) {
		c.addSettingRead(word)
	}
}

// addSettingRead records that the code reads a setting. Anything but the name of a custom setting counts as a computed name.
func (c *bodyAnalysis) addSettingRead(name string) {
	if !sqltext.IsCustomSettingName([]byte(name)) {
		c.readsComputedSetting = true
	} else if !slices.Contains(c.settingsRead, name) {
		c.settingsRead = append(c.settingsRead, strings.Clone(name))
	}
}

// customSettingsRead returns the value for Catalog.CustomSettingsRead. If any code computes the name that it reads, as a wrapper of
// current_setting does, the result also has the strings in all code that look like such names.
func (s *rowSnapshot) customSettingsRead() []string {
	read, quoted, hasComputedName := map[string]bool{}, map[string]bool{}, false
	for _, c := range s.chunks {
		for _, b := range c.bodies {
			hasComputedName = hasComputedName || b.readsComputedSetting
			for _, name := range b.settingsRead {
				read[name] = true
			}
			for _, name := range b.guessedSettings {
				if len(quoted) < maxQuotedSettings {
					quoted[name] = true
				}
			}
		}
	}
	if hasComputedName {
		maps.Copy(read, quoted)
	}
	return slices.Sorted(maps.Keys(read))
}
