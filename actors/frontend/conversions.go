package frontend

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// Code with the effect catalog.Converts leaves values in cached plans that depend on TimeZone, DateStyle and the like. Those settings
// are called formats here. As a rule all clients have the same formats and can share the plans. This file has the plans discarded
// where that is not so.

// conversions is what a lease's statements have done about that.
type conversions struct {
	// hasConverted is set once a statement has reached such code.
	hasConverted bool
	// hasSetFormats is set once a statement has given a format a value. mayHaveOtherFormats is also set by RESET and by unread texts.
	hasSetFormats, mayHaveOtherFormats bool
}

func (s *sessionState) formats() backend.Formats {
	return backend.Formats{Params: s.Params, Settings: s.settings}
}

// setsFormats reports whether a text gives a format a value. DDL, DISCARD and unread texts are Reinterprets for other reasons.
func setsFormats(facts sqltext.Facts) bool {
	return facts.May(sqltext.Reinterprets) && !facts.Is(sqltext.Defines) && !facts.May(sqltext.Frees|sqltext.Clears)
}

// noteConversions notes a statement that is being sent.
func (l *lease) noteConversions(facts sqltext.Facts, effects catalog.Effects) {
	c := &l.conversions
	if effects&catalog.Opaque != 0 {
		effects |= l.knowledge().All().Does & catalog.Converts
	}
	c.hasConverted = c.hasConverted || effects&catalog.Converts != 0
	c.hasSetFormats = c.hasSetFormats || setsFormats(facts) || effects&catalog.SetsLocal != 0
	c.mayHaveOtherFormats = c.mayHaveOtherFormats || facts.May(sqltext.Reinterprets|sqltext.Resets|sqltext.ResetsAll)
	catalogWatch := l.route.Catalog
	if !c.hasConverted || catalogWatch == nil {
		return
	}
	// Plans cannot be discarded in the middle of a client's transaction. So where clients change formats there, none gets another's plans.
	if c.hasSetFormats && effects&catalog.Converts != 0 {
		catalogWatch.FormatsVary.Store(true)
	}
	areFormatsKnown := !c.hasSetFormats && !c.mayHaveOtherFormats && l.backend.ConversionsFit(l.session.formats())
	if areFormatsKnown && !catalogWatch.FormatsVary.Load() {
		l.backend.NoteConversions(l.session.formats())
	} else {
		l.leftovers.Residue |= backend.FoldedPlans
	}
}

// canShareConversions reports whether the client would convert values as the connection's plans have them.
func (f *Frontend) canShareConversions() bool {
	b := f.lease.backend
	if f.mode == Session || f.route.Catalog == nil || f.route.Catalog.FormatsVary.Load() {
		return false
	}
	// If the connection's formats have changed, code that could not be read may have changed them before the values were converted.
	present := backend.Formats{Params: b.Params(), Settings: b.Settings()}
	if !b.ConversionsFit(present) || !b.ConversionsFit(f.session.formats()) {
		return false
	}
	return !slices.ContainsFunc(f.stashedRequest().Statements, func(s request.Statement) bool { return setsFormats(s.Facts) })
}
