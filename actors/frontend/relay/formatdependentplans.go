package relay

import (
	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
)

// Code with the effect catalog.PlanDependsOnFormats leaves values in cached plans that depend on TimeZone, DateStyle and the like. These
// settings are called formats here. Usually all clients have the same formats, and can share the plans. This file has the plans discarded
// when the formats may differ.

// formatDependentPlans records whether a lease's statements have run code whose cached plans depend on format settings such as TimeZone,
// and whether they have changed those settings.
type formatDependentPlans struct {
	// hasRunDependentCode is set once a statement may have run code with the effect catalog.PlanDependsOnFormats.
	hasRunDependentCode bool
	// hasSetFormatSetting is set once a statement has assigned a format setting. FormatsMayHaveChanged is also set by RESET, and by texts
	// that were not analysed.
	hasSetFormatSetting, FormatsMayHaveChanged bool
}

// SetsFormatSetting reports whether a text assigns a format setting such as TimeZone, or a planner setting. It excludes DDL, DISCARD and
// unanalysed texts, which have sqltext.AffectsParsing for other reasons.
func SetsFormatSetting(facts sqltext.Facts) bool {
	return facts.MayAffectSession(sqltext.AffectsParsing) && !facts.Has(sqltext.MayChangeCatalog) && !facts.MayAffectSession(sqltext.MayUnpinSession|sqltext.DeallocatesAll)
}

// noteFormatDependentPlans records whether a statement that is being sent may leave cached plans that depend on the format settings.
func (l *Lease) noteFormatDependentPlans(facts sqltext.Facts, effects catalog.EffectFlags) {
	c := &l.FormatPlans
	if effects&catalog.RunsOpaqueCode != 0 {
		effects |= l.CurrentCatalog().UnionOfAllEffects().Flags & catalog.PlanDependsOnFormats
	}
	c.hasRunDependentCode = c.hasRunDependentCode || effects&catalog.PlanDependsOnFormats != 0
	c.hasSetFormatSetting = c.hasSetFormatSetting || SetsFormatSetting(facts) || effects&catalog.MayChangeParsing != 0
	c.FormatsMayHaveChanged = c.FormatsMayHaveChanged || facts.MayAffectSession(sqltext.AffectsParsing|sqltext.ResetsSettings|sqltext.ResetsAll)
	catalogWatch := l.Route.CatalogWatch
	if !c.hasRunDependentCode || catalogWatch == nil {
		return
	}
	// Plans cannot be discarded in the middle of a client's transaction. So in a database whose clients change formats inside transactions,
	// no client inherits another client's plans.
	if c.hasSetFormatSetting && effects&catalog.PlanDependsOnFormats != 0 {
		catalogWatch.FormatSettingsVary.Store(true)
	}
	areFormatsKnown := !c.hasSetFormatSetting && !c.FormatsMayHaveChanged && l.Backend.Session.PlansMatchFormats(l.Session.OutputFormats())
	if areFormatsKnown && !catalogWatch.FormatSettingsVary.Load() {
		l.Backend.Session.NoteFormatDependentPlans(l.Session.OutputFormats())
	} else {
		l.Leftovers.Leftovers |= serversession.ConstantFoldedPlans
	}
}
