package relay

import (
	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// Code with the effect catalog.Converts leaves values in cached plans that depend on TimeZone, DateStyle and the like. Those settings
// are called formats here. As a rule all clients have the same formats and can share the plans. This file has the plans discarded
// where that is not so.

// conversions is what a lease's statements have done about that.
type conversions struct {
	// hasConverted is set once a statement has reached such code.
	hasConverted bool
	// hasSetFormats is set once a statement has given a format a value. MayHaveOtherFormats is also set by RESET and by unread texts.
	hasSetFormats, MayHaveOtherFormats bool
}

// SetsFormats reports whether a text gives a format a value. DDL, DISCARD and unread texts are Reinterprets for other reasons.
func SetsFormats(facts sqltext.Facts) bool {
	return facts.May(sqltext.Reinterprets) && !facts.Is(sqltext.Defines) && !facts.May(sqltext.Frees|sqltext.Clears)
}

// noteConversions notes a statement that is being sent.
func (l *Lease) noteConversions(facts sqltext.Facts, effects catalog.Effects) {
	c := &l.Conversions
	if effects&catalog.Opaque != 0 {
		effects |= l.Knowledge().All().Does & catalog.Converts
	}
	c.hasConverted = c.hasConverted || effects&catalog.Converts != 0
	c.hasSetFormats = c.hasSetFormats || SetsFormats(facts) || effects&catalog.SetsLocal != 0
	c.MayHaveOtherFormats = c.MayHaveOtherFormats || facts.May(sqltext.Reinterprets|sqltext.Resets|sqltext.ResetsAll)
	catalogWatch := l.Route.Catalog
	if !c.hasConverted || catalogWatch == nil {
		return
	}
	// Plans cannot be discarded in the middle of a client's transaction. So where clients change formats there, none gets another's plans.
	if c.hasSetFormats && effects&catalog.Converts != 0 {
		catalogWatch.FormatsVary.Store(true)
	}
	areFormatsKnown := !c.hasSetFormats && !c.MayHaveOtherFormats && l.Backend.ConversionsFit(l.Session.Formats())
	if areFormatsKnown && !catalogWatch.FormatsVary.Load() {
		l.Backend.NoteConversions(l.Session.Formats())
	} else {
		l.Leftovers.Residue |= backend.FoldedPlans
	}
}
