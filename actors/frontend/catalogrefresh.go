package frontend

import (
	"fencepost/actors/catalogs"
	"fencepost/actors/lane"
)

// The catalog says what a database's functions and triggers can do to a session. When a session finds that the catalog is due to be read
// again, it asks package catalogs for the read, and goes on without waiting. So an idle database costs nothing.

// requestCatalogIfDue requests a background read of the catalog on the lease's server, if a read is due.
func (f *Frontend) requestCatalogIfDue() {
	l := f.lease
	if catalogWatch := l.CatalogWatch(); l.LooksUpSideEffects() && catalogWatch.IsFetchDue(f.Now()) {
		source := lane.CatalogReadRequest{Watch: catalogWatch, Backend: l.Backend, Spec: f.Route.Spec, Lane: f.lane.PID, Loop: f.Loop}
		catalogs.RequestReadIfDue(f.Root, f.Deps.Catalogs, source)
	}
}

// tryRestoreInheritedSetting sends the next query that restores a setting, and reports whether there was one. An earlier client may have
// changed such a setting through code that was not in the catalog yet.
func (f *Frontend) tryRestoreInheritedSetting() bool {
	q := f.lease.NextInheritedSettingRestoreQuery()
	if q != nil {
		f.runFeatureQuery(q, (*Frontend).resumeAfterInternalQuery)
	}
	return q != nil
}
