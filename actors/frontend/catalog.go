package frontend

import (
	"fencepost/actors/catalogs"
	"fencepost/actors/lane"
)

// The catalog says what a database's functions and triggers can do to a session. A session that finds a read of it due asks package
// catalogs for one, and goes on without waiting. So an idle database costs nothing.

// requestCatalogIfDue has the catalog read on the lease's server.
func (f *Frontend) requestCatalogIfDue() {
	l := f.lease
	if catalogWatch := l.CatalogWatch(); l.UsesCatalog() && catalogWatch.Due(f.Now()) {
		source := lane.CatalogSource{Watch: catalogWatch, Backend: l.Backend, Spec: f.Route.Spec, Lane: f.lane.PID, Loop: f.Loop}
		catalogs.Request(f.Root, f.Deps.Catalogs, source)
	}
}

// restoresInheritedSetting sends the next query that removes what new code has set for an earlier client, and reports whether there was one.
func (f *Frontend) restoresInheritedSetting() bool {
	q := f.lease.RestoreInheritedSetting()
	if q != nil {
		f.askForFeature(q, (*Frontend).resume)
	}
	return q != nil
}
