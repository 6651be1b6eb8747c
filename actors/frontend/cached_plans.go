package frontend

import (
	"slices"

	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/request"
)

// discardUnfitPlans makes DISCARD PLANS a part of the lease's settings change, if a direct session of the client would have other plans
// than the connection.
func (f *Frontend) discardUnfitPlans() {
	server := &f.lease.Backend.Session
	hasUnfitFormats := server.HasFormatDependentPlans() && !f.canReuseCachedConversions()
	if f.mayPlansMissNewTable() || hasUnfitFormats || f.hasUnfitFunctionPlans() {
		server.RequireDiscardPlans()
	}
	if server.EarlierClientLeftovers().Has(serversession.ConstantFoldedPlans) {
		server.ForgetFunctionPlans()
	}
}

// mayPlansMissNewTable reports whether DDL has been seen since the connection's last lease, and the connection has plans. It records the
// present version of the schema, so every lease must call it.
func (f *Frontend) mayPlansMissNewTable() bool {
	b, watch := f.lease.Backend, f.lease.CatalogWatch()
	present := serversession.SchemaVersion{Catalog: watch.LatestCatalog().InstanceID(), Invalidations: watch.InvalidationCount()}
	return b.Session.NoteSchemaVersion(present) && (b.Session.HasFunctionPlans() || b.Statements().Len() > 0)
}

func (f *Frontend) hasUnfitFunctionPlans() bool {
	server := &f.lease.Backend.Session
	if !server.HasFunctionPlans() {
		return false
	}
	return !server.FunctionPlansMatch(f.session.Settings) || f.firstRequestChangesPlanning() || server.TakeDiscardForNewClient(f.connected, f.Now())
}

// firstRequestChangesPlanning reports whether the lease begins with a text that would run other clients' plans after its own SET or DDL. The
// relay cannot put a request of its own between a prelude and that text.
func (f *Frontend) firstRequestChangesPlanning() bool {
	first := f.attempt.firstText()
	if first == nil || !relay.MayChangePlanning(first.Facts) || !f.lease.Backend.Session.HasInheritedFunctionPlans() {
		return false
	}
	return relay.MayCacheFunctionPlans(f.stashedRequest().IndirectSideEffects(f.latestCatalog()).Flags)
}

// canReuseCachedConversions reports whether the client can use the connection's cached plans. They may contain values, such as timestamptz
// literals, that were converted under certain format settings, and the client must convert these values in the same way.
func (f *Frontend) canReuseCachedConversions() bool {
	b := f.lease.Backend
	if f.Mode == shared.SessionMode || f.Route.CatalogWatch == nil || f.Route.CatalogWatch.FormatSettingsVary.Load() {
		return false
	}
	// The connection's current formats must match too. If they have changed, code that Fencepost could not analyse may have changed them
	// before the values were converted.
	present := serversession.FormatSettings{Params: b.Session.TrackedParams(), Settings: b.Session.UnreportedSettings()}
	if !b.Session.PlansMatchFormats(present) || !b.Session.PlansMatchFormats(f.session.OutputFormats()) {
		return false
	}
	return !slices.ContainsFunc(f.stashedRequest().Statements, func(s request.Statement) bool { return relay.SetsFormatSetting(s.Facts) })
}
