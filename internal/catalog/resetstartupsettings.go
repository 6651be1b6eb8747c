package catalog

import (
	"slices"
	"strconv"

	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// A RESET in a function restores the value with which the server connection has logged in, and Fencepost cannot correct the value before
// the function continues. So the catalog records which code resets settings. Such code runs only on a connection that has logged in with
// the client's values.

// SettingsResetByCode is the set of settings that some code resets. It is immutable. A nil pointer is the empty set, but Contains must not
// be called on it.
type SettingsResetByCode struct {
	names []string // sorted
}

const (
	allSettings = "all"
	// maxResetNames limits the number of names in a SettingsResetByCode. With more names, the set is everySetting.
	maxResetNames = 32
)

var everySetting = &SettingsResetByCode{[]string{allSettings, "role"}}

// ResetsOf returns the set of the given names, which are as in sqltext.SettingAssignment.
func ResetsOf(names ...string) (resets *SettingsResetByCode) {
	for _, name := range names {
		if name == "session_authorization" {
			name = "role"
		}
		resets = resets.union(&SettingsResetByCode{[]string{name}})
	}
	return resets
}

// union returns the union, which is r itself if other adds nothing.
func (r *SettingsResetByCode) union(other *SettingsResetByCode) *SettingsResetByCode {
	hasEverySetting := r != nil && r.Contains(allSettings) && r.Contains("role")
	switch {
	case other == nil, hasEverySetting:
		return r
	case r == nil:
		return other
	}
	all, isComplete := sortedUnion(r.names, other.names, maxResetNames)
	if !isComplete {
		return everySetting
	}
	if len(all) == len(r.names) {
		return r
	}
	return &SettingsResetByCode{all}
}

// Contains reports whether the code resets a setting. A RESET ALL counts for every setting except role.
func (r *SettingsResetByCode) Contains(name string) bool {
	isAmongAll := name != "role" && slices.Contains(r.names, allSettings)
	return isAmongAll || slices.Contains(r.names, name)
}

// FirstAmong returns the name of the first of the given settings that the code resets, or "" if it resets none of them.
func (r *SettingsResetByCode) FirstAmong(settings state.Settings) string {
	if r == nil {
		return ""
	}
	for x := range settings.All {
		if r.Contains(x.Name) {
			return x.Name
		}
	}
	return ""
}

// LoginSettingsOf returns those of a client's startup settings with which a server connection logs in if code may reset one of them.
func LoginSettingsOf(startup state.Settings) state.Settings {
	return state.MakeSettings(slices.DeleteFunc(startup.List(), func(x state.Setting) bool {
		// Many clients have an application_name of their own, so it would split every pool.
		isLeftOut := x.Name == "application_name" || x.Name == sqltext.ReadsOption
		// A connection that logs in as writable would never learn that its server has been made read-only.
		forcesWrites := x.Name == "default_transaction_read_only" && x.Value != "on"
		return isLeftOut || forcesWrites || isEquivalentToDefault(x)
	}))
}

// isEquivalentToDefault reports whether x sets extra_float_digits to a positive value, as several drivers always do. All positive values
// have the same effect as the default of 1.
func isEquivalentToDefault(x state.Setting) bool {
	digits, _ := strconv.Atoi(x.Value)
	return x.Name == "extra_float_digits" && digits > 0
}

// addSettingReset records a RESET, a SET … TO DEFAULT, or a call of set_config with the value NULL.
func (r *sqlAnalyzer) addSettingReset(name string, mayBeLocal bool) {
	if mayBeLocal { // A SideEffects value without any flag is dropped, and its ResetSettings with it.
		r.addEffect(MayChangeParsing, "")
		if r.body == nil { // addEffect leaves this flag out for the client's own SQL.
			r.Flags |= MayChangeParsing
		}
	}
	if r.body != nil {
		r.body.resetSettings = r.body.resetSettings.union(ResetsOf(name))
	} else {
		r.ResetSettings = r.ResetSettings.union(ResetsOf(name))
	}
}
