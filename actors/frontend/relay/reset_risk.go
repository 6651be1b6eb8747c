package relay

import (
	"slices"

	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// Code that resets a setting of the client's connection string must run on a server connection that has logged in with that setting
// (docs/dev/decisions/0141-log-in-with-the-clients-settings.md). The checkout usually sees to that. This file judges statements, and refuses
// one that comes when the client already has another connection.

// ResetRiskOf says whether a statement with these side effects resets one of the given startup settings. hasCatalog is false if the side
// effects are only assumed, because the catalog has not been read yet.
func ResetRiskOf(facts sqltext.Facts, effects *catalog.SideEffects, settings state.Settings, hasCatalog bool) shared.ResetRisk {
	// The side effects of DDL include code that it only names. A DO block with DDL in it does run its code.
	isDDL := effects.Flags&(catalog.RunsDDL|catalog.AltersTable) != 0
	if isDDL && !facts.MayAffectSession(sqltext.RunsUnseenCode) {
		return shared.NoReset
	}
	if effects.ResetSettings.FirstAmong(settings) != "" {
		return shared.KnownReset
	}
	if effects.Flags&catalog.SetsComputedName != 0 {
		return shared.PossibleReset
	}
	runsCode := hasCatalog || facts.MayAffectSession(sqltext.CallsUserCode|sqltext.RunsUnseenCode)
	isOpaque := runsCode && effects.Flags&catalog.RunsOpaqueCode != 0
	if isOpaque && HasMoreThanFormats(settings) {
		return shared.PossibleReset
	}
	for x := range settings.All {
		if slices.Contains(effects.ChangedSettings, x.Name) { // A value that set_config() gets at run time may be NULL, which resets the setting.
			return shared.PossibleReset
		}
	}
	return shared.NoReset
}

// HasMoreThanFormats reports whether startup settings are worth protecting from code that Fencepost has not read. Formats such as TimeZone
// are not, because most drivers send one by themselves, and such code is common too. Together they are ordinary work.
func HasMoreThanFormats(settings state.Settings) bool {
	for x := range settings.All {
		if !slices.Contains(sqltext.ParseTimeSettings, x.Name) {
			return true
		}
	}
	return false
}

// checkResetOfStartupSettings records the risk that a statement with these effects resets a startup setting, for the later checkouts of
// all clients with the same settings. It returns an error if the statement is known to reset one, and this connection has logged in
// without it.
func (r *ChunkForwarder) checkResetOfStartupSettings(facts sqltext.Facts, effects *catalog.SideEffects) *pgerr.Error {
	const maySet = catalog.SetsNamedSettings | catalog.SetsComputedName | catalog.RunsOpaqueCode
	isHarmless := effects.ResetSettings == nil && effects.Flags&maySet == 0
	if isHarmless || r.Session.StartupSettings == client.NoSettings {
		return nil
	}
	settings := r.LoginSettingsOf(r.Session.StartupSettings)
	if settings == client.NoSettings {
		return nil
	}
	risk := ResetRiskOf(facts, effects, settings, r.CurrentCatalog().Catalog != catalog.NotLoaded)
	if risk == shared.NoReset {
		return nil
	}
	isAdmitted := r.Deps.LoginSettings.Admit(&r.Session.LoginSettingsPlace, r.Route, settings, risk, r.Now())
	hasLoggedInWithThem := r.Backend.Login().ClientSettings.WithoutRoleOID() == settings.WithoutRoleOID()
	switch name := effects.ResetSettings.FirstAmong(settings); {
	case risk < shared.KnownReset, hasLoggedInWithThem:
		return nil
	case r.Session.LoginSettings != client.NoSettings && r.Backend.Login().ClientSettings == client.NoSettings:
		return pgerr.LoginSettingsNotPassedOn(name)
	case isAdmitted:
		return pgerr.ResetNeedsOtherConnection(name)
	default:
		return pgerr.TooManyLoginSettings(name)
	}
}

// resetsOfLongQuery returns the resets in a Query that is too long to be analysed, if all of it has arrived. Otherwise
// checkLongQueryFragment finds them.
func (l *Lease) resetsOfLongQuery(m request.Message) *catalog.SettingsResetByCode {
	if !m.IsComplete() || l.Session.StartupSettings == client.NoSettings {
		return nil
	}
	var scanner sqltext.StreamingSetScanner
	scanner.Feed(m.Body)
	return catalog.ResetsOf(scanner.ResetNames...)
}

// checkLongQueryFragment scans a further fragment of a long Query. The server has the beginning already, so the Query cannot be replaced
// any more, and an error ends the session.
func (r *ChunkForwarder) checkLongQueryFragment(body []byte) *pgerr.Error {
	var resetNames []string
	if scanner := r.sessionCode.longText; scanner != nil {
		scanner.Feed(body)
		resetNames = scanner.ResetNames
	} else {
		resetNames = r.Session.UninspectedChanges.ScanLongQueryFragment(body)
	}
	return r.checkResetOfStartupSettings(sqltext.Facts{}, &catalog.SideEffects{ResetSettings: catalog.ResetsOf(resetNames...)})
}
