package catalog

import (
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// A RESET in a function leads to the server's default, where a direct connection would get the value of the client's startup packet.
// Nothing can put that right before the function goes on. So the catalog knows which code does so, and the client is warned.

// Resets are the settings that code resets. They never change, and nil stands for none.
type Resets struct {
	names []string // sorted
}

const (
	allSettings = "all"
	// maxResets bounds the names of a Resets.
	maxResets = 32
)

// with returns the union, which is r itself if other adds nothing.
func (r *Resets) with(other *Resets) *Resets {
	switch {
	case other == nil:
		return r
	case r == nil:
		return other
	}
	all, _ := union(r.names, other.names, maxResets)
	if len(all) == len(r.names) {
		return r
	}
	return &Resets{all}
}

// Has reports whether the code resets a setting.
func (r *Resets) Has(name string) bool {
	isAmongAll := name != "role" && slices.Contains(r.names, allSettings)
	return isAmongAll || slices.Contains(r.names, name)
}

// Lost returns the names of the client's startup settings that the code would take away, as far as they can change a result.
func (r *Resets) Lost(startup state.Settings) (names []string) {
	for _, x := range startup.List() {
		if r.Has(x.Name) && changesResults(x.Name) && !actsAsDefault(x) {
			names = append(names, x.Name)
		}
	}
	return names
}

// changesResults is false for settings such as work_mem and application_name, which are not worth a warning.
func changesResults(name string) bool {
	isCustom := strings.Contains(name, ".") && name != sqltext.ReadsOption
	return isCustom || slices.Contains(resultSettings, name)
}

var resultSettings = slices.Concat([]string{"role"}, sqltext.Interpreting, readDefaults)

// actsAsDefault recognises the extra_float_digits that several drivers always send. All values from the default of 1 on have one effect.
func actsAsDefault(x state.Setting) bool {
	digits, _ := strconv.Atoi(x.Value)
	return x.Name == "extra_float_digits" && digits > 0
}

// resets notes a RESET, a SET … TO DEFAULT or a set_config with NULL.
func (r *reader) resets(name string, mayBeLocal bool) {
	if name == "session_authorization" {
		name = "role"
	}
	deservesWarning := name == allSettings || changesResults(name)
	if mayBeLocal && deservesWarning { // A Reach without any effect is not kept.
		r.does(SetsLocal, "")
	}
	if r.code != nil {
		r.code.resets = r.code.resets.with(&Resets{[]string{name}})
	} else {
		r.Resets = r.Resets.with(&Resets{[]string{name}})
	}
}
