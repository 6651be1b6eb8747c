package backend

import (
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// Formats are a session's settings, for comparing those in sqltext.Interpreting, such as TimeZone and DateStyle.
type Formats struct {
	Params   Params
	Settings state.Settings
}

// HasConversions reports whether the session's cached plans may have values, such as a timestamptz literal of a function, that are right
// only under certain Formats.
func (b *Backend) HasConversions() bool { return b.convertedUnder.Params.Known() }

// NoteConversions notes that plans may get such values under these formats.
func (b *Backend) NoteConversions(under Formats) { b.convertedUnder = under }

// DiscardConversions has those plans discarded before the next lease's first request, or before this lease's if that is yet to come.
func (b *Backend) DiscardConversions() {
	b.convertedUnder = Formats{}
	b.foreignResidue |= FoldedPlans
}

// ConversionsFit reports whether those values, if there are any, would be the same under other formats.
func (b *Backend) ConversionsFit(other Formats) bool {
	if !b.HasConversions() || b.convertedUnder == other {
		return true
	}
	for _, name := range sqltext.Interpreting {
		if b.convertedUnder.value(b.deps.Names, name) != other.value(b.deps.Names, name) {
			return false
		}
	}
	return true
}

func (f Formats) value(tracked Names, name string) string {
	if value, found := f.Settings.Value(name); found {
		return value
	}
	return tracked.Value(f.Params, name)
}
