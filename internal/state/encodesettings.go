package state

import (
	"strings"

	"fencepost/internal/sqltext"
)

// Encoded returns the internal encoding of s. Two Settings have the same encoding exactly if they are equal. It does not allocate.
func (s Settings) Encoded() string {
	if s == (Settings{}) {
		return ""
	}
	return s.h.Value()
}

// WritePlannerSettings writes the names and values of the settings that affect plans. It writes no zero byte.
func (s Settings) WritePlannerSettings(b *strings.Builder) {
	for rest := s.Encoded(); rest != ""; {
		var x Setting
		x, rest = cutSetting(rest)
		if sqltext.AffectsPlans([]byte(x.Name)) {
			b.WriteString(x.Name)
			Quote(b, x.Value)
		}
	}
}
