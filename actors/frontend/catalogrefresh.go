package frontend

import (
	"fencepost/actors/catalogs"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
)

// The catalog says what a database's functions and triggers can do to a session. When a session finds that the catalog is due to be read
// again, it asks package catalogs for the read, and goes on without waiting. So an idle database costs nothing.

// requestCatalogIfDue requests a background read of the catalog on the lease's server, if a read is due.
func (f *Frontend) requestCatalogIfDue() {
	l := f.lease
	catalogWatch := l.CatalogWatch()
	if f.Route.SessionIsolation != shared.IsolateBySQLText && catalogWatch.IsFetchDueFor(f.Now(), l.Backend.CatalogNeed()) {
		source := lane.CatalogReadRequest{Watch: catalogWatch, Backend: l.Backend, Spec: f.Route.Spec, Lane: f.leaseLane().PID, Loop: f.Loop}
		catalogs.RequestReadIfDue(f.Root, f.Deps.Catalogs, source)
	}
}
