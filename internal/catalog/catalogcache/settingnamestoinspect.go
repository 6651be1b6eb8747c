package catalogcache

import (
	"slices"
	"strings"
)

// PostgreSQL cannot list custom settings such as app.tenant, so the inspection of a session has to query them by name. While the catalog is
// not current, an inspection uses the names in the latest catalog, and hints. Hints are names from relayed DDL and from a sample of the
// database's functions.

// maxSettingHints bounds Watch.settingHints. The newest hints are kept.
const maxSettingHints = 64

// CustomSettingNames returns the names of the custom settings to query when a session is inspected for what a transaction has left in it.
// They are for the time while the catalog is not current. The caller must not change the slice.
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

func (w *Watch) updateSettingNames() {
	known := w.latest.UnionOfAllEffects()
	names := slices.Concat(w.settingHints, known.ChangedSettings, known.GuessedSettings)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, ".") })
	slices.Sort(names)
	w.settingNames = slices.Compact(names)
}
