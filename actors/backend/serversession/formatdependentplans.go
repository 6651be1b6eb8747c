package serversession

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// FormatSettings holds a session's settings, so that the values of sqltext.ParseTimeSettings, such as TimeZone and DateStyle, can be
// compared.
type FormatSettings struct {
	Params   ParamValues
	Settings state.Settings
}

// HasFormatDependentPlans reports whether the session's cached plans may contain values that are right only under certain FormatSettings.
// An example is a timestamptz literal in a function.
func (s *State) HasFormatDependentPlans() bool { return s.planFormats.Params.IsInitialized() }

// NoteFormatDependentPlans notes that cached plans may come to contain values that are right only under the given settings.
func (s *State) NoteFormatDependentPlans(under FormatSettings) { s.planFormats = under }

// RequireDiscardPlans causes the cached plans to be discarded before the first request of the current lease, if that request is yet to
// come. Otherwise they are discarded before the first request of the next lease.
func (s *State) RequireDiscardPlans() {
	s.planFormats = FormatSettings{}
	s.earlierClientLeftovers |= ConstantFoldedPlans
}

// PlansMatchFormats reports whether the format-dependent values in the cached plans, if there are any, would be the same under other.
func (s *State) PlansMatchFormats(other FormatSettings) bool {
	if !s.HasFormatDependentPlans() || s.planFormats == other {
		return true
	}
	for _, name := range sqltext.ParseTimeSettings {
		if s.planFormats.value(s.names, name) != other.value(s.names, name) {
			return false
		}
	}
	return true
}

func (f FormatSettings) value(tracked TrackedParamNames, name string) string {
	if value, found := f.Settings.Value(name); found {
		return value
	}
	return tracked.Value(f.Params, name)
}
