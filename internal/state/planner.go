package state

import (
	"strings"

	"fencepost/internal/sqltext"
)

// Text has all names and values, each followed by a zero byte. It does not allocate.
func (s Settings) Text() string {
	if s == (Settings{}) {
		return ""
	}
	return s.h.Value()
}

// WritePlannerSettings writes the names and values of the settings that affect plans. It writes no zero byte.
func (s Settings) WritePlannerSettings(b *strings.Builder) {
	for rest := s.Text(); rest != ""; {
		var name, value string
		name, rest, _ = strings.Cut(rest, "\x00")
		value, rest, _ = strings.Cut(rest, "\x00")
		if sqltext.AffectsPlans([]byte(name)) {
			b.WriteString(name)
			Quote(b, value)
		}
	}
}
