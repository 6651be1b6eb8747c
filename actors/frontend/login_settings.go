package frontend

import (
	"cmp"

	"fencepost/actors/backend"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/eventloop"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// chooseLoginSettings returns the startup settings with which the server connection for the stashed request must have logged in, so that a
// reset in a function restores the client's values. It returns client.NoSettings if a shared connection will do, as it usually does.
// m is the request's first message.
func (f *Frontend) chooseLoginSettings(m request.Message) state.Settings {
	code := f.latestCatalog()
	resetByDatabase := code.UnionOfAllEffects().ResetSettings
	first := f.attempt.firstText()
	textMayRunCode := first != nil && (first.Facts.Session != nil || first.Facts.Has(sqltext.SetsLocally))
	isLongQuery := m.Type == wire.MsgQuery && m.IsTooLongToAnalyse()
	fearsUnknownCode := f.fearsResetByUnknownCode()
	statementMayReset := textMayRunCode || isLongQuery
	mayReset := f.session.InSessionMode || resetByDatabase != nil || statementMayReset
	if !mayReset && !fearsUnknownCode && !f.Deps.LoginSettings.IsInUse() {
		return client.NoSettings
	}
	settings := f.LoginSettingsOf(f.session.StartupSettings)
	if settings == client.NoSettings {
		return client.NoSettings
	}

	risk := shared.NoReset
	// A later statement of the session or transaction may call such code, and the connection cannot be changed then.
	if f.session.InSessionMode || resetByDatabase.FirstAmong(settings) != "" {
		risk = shared.PossibleReset
	}
	if risk != shared.NoReset || textMayRunCode {
		for statement, effects := range f.stashedRequest().SideEffectsByStatement(code) {
			risk = max(risk, relay.ResetRiskOf(statement.Facts, &effects, settings, code != catalog.NotLoaded))
		}
	}
	if isLongQuery && relay.HasMoreThanFormats(settings) {
		risk = max(risk, shared.PossibleReset)
	}
	if fearsUnknownCode {
		risk = max(risk, shared.UnknownReset)
	}
	if !f.Deps.LoginSettings.Admit(&f.session.LoginSettingsPlace, f.Route, settings, risk, f.Now()) {
		return client.NoSettings
	}
	return settings
}

// fearsResetByUnknownCode reports whether the client is to be protected from code that the catalog lacks. A client with a role always is,
// because DDL can bypass Fencepost at any time, and a reset would give the client the privileges of its login.
func (f *Frontend) fearsResetByUnknownCode() bool {
	startup := f.session.StartupSettings
	if f.Route.SessionIsolation == shared.IsolateBySQLText {
		return false
	}
	if _, hasRole := startup.Value("role"); hasRole {
		return true
	}
	lacksCatalog := f.Route.CatalogWatch.CatalogFor(catalogcache.Need{}) == nil
	return lacksCatalog && relay.HasMoreThanFormats(f.LoginSettingsOf(startup))
}

// hasLoggedInWithNamesake reports whether b's startup packet had the name of the client's role, but that name belongs to another role by
// now. RESET ROLE would switch to that other role. OIDs can be compared only within one cluster.
func (f *Frontend) hasLoggedInWithNamesake(b *backend.Backend) bool {
	asked, login := b.Login().ClientSettings.Role(), b.Session.LoginIdentity().Value()
	isSameCluster := login.ClusterID == f.session.Identity.Value().ClusterID
	return isSameCluster && asked.HasOID() && asked.IsOtherRoleWithSameName(login.DefaultRole)
}

// checkOutSharedInstead repeats the waiting checkout for a shared connection. It is for a client whose connection string would not give a
// new login the same session any more, as after a rename of its role. On a direct connection, its session would go on too.
func (f *Frontend) checkOutSharedInstead() {
	f.session.LoginSettingsAreInvalid = true
	f.repeatCheckoutWith(client.NoSettings)
}

func (f *Frontend) repeatCheckoutWith(loginSettings state.Settings) {
	f.session.SetLoginSettings(loginSettings)
	f.req++
	f.attempt.Req = f.req
	f.attempt.LoginSettings = loginSettings
	f.lane.Send(f.Root, &f.attempt.Checkout)
}

// leaseLane returns the lane that owns the lease's connection.
func (f *Frontend) leaseLane() *eventloop.ActorAddress { return cmp.Or(f.lease.otherLane, f.lane) }

// latestCatalog returns what is known of the database's code before a server is chosen, even if that may be out of date.
func (f *Frontend) latestCatalog() *catalog.Catalog {
	if f.Route.SessionIsolation == shared.IsolateBySQLText {
		return catalog.AssumeHarmless
	}
	return cmp.Or(f.Route.CatalogWatch.LatestCatalog(), catalog.NotLoaded)
}
