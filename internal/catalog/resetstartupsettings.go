package catalog

import (
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// A RESET in a function restores the server's default, whereas on a direct connection it would restore the value from the client's startup
// packet. Fencepost cannot correct the value before the function continues. So the catalog records which code resets settings, and the
// client gets a warning.

// SettingsResetByCode is the set of settings that some code resets. It is immutable. A nil pointer is the empty set, but Contains and
// LostStartupSettings must not be called on it.
type SettingsResetByCode struct {
	names []string // sorted
}

const (
	allSettings = "all"
	// maxResetNames limits the number of names in a SettingsResetByCode. Further names are dropped.
	maxResetNames = 32
)

// union returns the union, which is r itself if other adds nothing.
func (r *SettingsResetByCode) union(other *SettingsResetByCode) *SettingsResetByCode {
	switch {
	case other == nil:
		return r
	case r == nil:
		return other
	}
	all, _ := sortedUnion(r.names, other.names, maxResetNames)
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

// LostStartupSettings returns the names of the client's startup settings that the code would reset. It includes only the settings that can
// change the result of a query.
func (r *SettingsResetByCode) LostStartupSettings(startup state.Settings) (names []string) {
	for _, x := range startup.List() {
		if r.Contains(x.Name) && affectsQueryResults(x.Name) && !isEquivalentToDefault(x) {
			names = append(names, x.Name)
		}
	}
	return names
}

// affectsQueryResults reports whether a setting can change the result of a query, so that its reset is worth a warning. It is false for
// settings such as work_mem and application_name.
func affectsQueryResults(name string) bool {
	isCustom := strings.Contains(name, ".") && name != sqltext.ReadsOption
	return isCustom || slices.Contains(resultAffectingSettings, name)
}

var resultAffectingSettings = slices.Concat([]string{"role"}, sqltext.ParseTimeSettings, comparedDefaults)

// isEquivalentToDefault reports whether x sets extra_float_digits to a positive value, as several drivers always do. All positive values
// have the same effect as the default of 1.
func isEquivalentToDefault(x state.Setting) bool {
	digits, _ := strconv.Atoi(x.Value)
	return x.Name == "extra_float_digits" && digits > 0
}

// addSettingReset records a RESET, a SET … TO DEFAULT, or a call of set_config with the value NULL.
func (r *sqlAnalyzer) addSettingReset(name string, mayBeLocal bool) {
	if name == "session_authorization" {
		name = "role"
	}
	deservesWarning := name == allSettings || affectsQueryResults(name)
	if mayBeLocal && deservesWarning { // A SideEffects value without any flag is dropped, and its ResetSettings with it.
		r.addEffect(MayChangeParsing, "")
	}
	if r.body != nil {
		r.body.resetSettings = r.body.resetSettings.union(&SettingsResetByCode{[]string{name}})
	} else {
		r.ResetSettings = r.ResetSettings.union(&SettingsResetByCode{[]string{name}})
	}
}
