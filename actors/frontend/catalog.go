package frontend

import (
	"fencepost/actors/catalogs"
	"fencepost/actors/frontend/shared"
	"fencepost/actors/lane"
)

// The catalog says what a database's functions and triggers can do to a session. A session that finds a read of it due asks package
// catalogs for one, and goes on without waiting. So an idle database costs nothing.

// requestCatalogIfDue has the catalog read on the lease's server.
func (f *Frontend) requestCatalogIfDue() {
	catalogWatch, now := f.lease.CatalogWatch(), f.Now()
	usesCatalog := f.Mode != shared.Session && f.Route.Isolation != shared.IsolateText
	if !usesCatalog || !catalogWatch.Due(now) {
		return
	}
	b, spec := f.lease.Backend, f.Route.Spec
	ticket, isAllowed := catalogWatch.Take(now.Time(), b.Host())
	if !isAllowed {
		return
	}
	read := &catalogs.Read{
		Ticket:     ticket,
		Server:     b.SameServer(catalogs.ApplicationName),
		Pool:       catalogs.Pool{Lane: f.lane.PID, Loop: f.Loop, Target: lane.PreferStandby},
		MustBorrow: spec.DBLimit > 0 || spec.UserLimit > 0 || spec.ServerLimit > 0,
	}
	// A further connection could take the place that the pool needs to grow.
	if b.Login().Origin.HasConnectionLimit && spec.Size > 1 {
		read.MustBorrow = true
	}
	if b.Writes() {
		read.Pool.Target = lane.ReadWrite
	}
	f.Root.Send(f.Deps.Catalogs, read)
}
