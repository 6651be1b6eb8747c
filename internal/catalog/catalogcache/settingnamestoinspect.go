package catalogcache

import (
	"slices"
	"strings"
)

// PostgreSQL cannot list custom settings such as app.tenant, so the inspection of a session has to query them by name. After code whose
// effects are not known, it uses the names that the latest catalog's code sets or reads, the names that clients have read, and hints. Hints
// are names from relayed DDL and from a sample of the database's code.

// maxSettingHints bounds Watch.settingHints, and maxSettingsRead bounds Watch.settingsRead. The newest names are kept.
const maxSettingHints, maxSettingsRead = 64, 256

// CustomSettingNames returns the names of the custom settings to query when a session is inspected for what a transaction has left in it.
// They are sorted. The caller must not change the slice.
func (w *Watch) CustomSettingNames() []string { return w.loadState().settingNames }

// AddCustomSettingNames records hints, which are names of settings that the database's code may set. It adds them to the Watch of the
// standbys too.
func (w *Watch) AddCustomSettingNames(names []string) {
	if w == nil || len(names) == 0 {
		return
	}
	w.standby.AddCustomSettingNames(names)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settingHints = slices.DeleteFunc(w.settingHints, func(name string) bool { return slices.Contains(names, name) })
	w.settingHints = append(w.settingHints, names...)
	w.settingHints = slices.Delete(w.settingHints, 0, max(0, len(w.settingHints)-maxSettingHints))
	w.updateSettingNames()
	w.publish()
}

// AddSettingRead records the name of a custom setting that a client's statement reads, in the Watch of the standbys too. It takes no lock
// if the name is known. It returns true for a new name, unless clients read so many that older names are forgotten.
func (w *Watch) AddSettingRead(name string) (isNew bool) {
	if _, isKnown := slices.BinarySearch(w.CustomSettingNames(), name); isKnown || w == nil {
		return false
	}
	w.standby.AddSettingRead(name)
	w.mu.Lock()
	defer w.mu.Unlock()
	hasRoom := len(w.settingsRead) < maxSettingsRead
	if !hasRoom {
		w.settingsRead = slices.Delete(w.settingsRead, 0, 1)
	}
	w.settingsRead = append(w.settingsRead, strings.Clone(name))
	w.updateSettingNames()
	w.publish()
	return hasRoom
}

func (w *Watch) updateSettingNames() {
	known := w.latest.UnionOfAllEffects()
	names := slices.Concat(w.settingHints, w.settingsRead, w.latest.CustomSettingsRead(), known.ChangedSettings, known.GuessedSettings)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, ".") })
	slices.Sort(names)
	w.settingNames = slices.Compact(names)
}
