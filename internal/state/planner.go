package state

import (
	"strings"

	"fencepost/internal/sqltext"
)

// Text is the same for equal Settings, and differs for others. It does not allocate.
func (s Settings) Text() string {
	if s == (Settings{}) {
		return ""
	}
	return s.h.Value()
}

// WritePlannerSettings writes the names and values of the settings that affect plans. It writes no zero byte.
func (s Settings) WritePlannerSettings(b *strings.Builder) {
	for rest := s.Text(); rest != ""; {
		var x Setting
		x, rest = cutSetting(rest)
		if sqltext.AffectsPlans([]byte(x.Name)) {
			b.WriteString(x.Name)
			Quote(b, x.Value)
		}
	}
}
