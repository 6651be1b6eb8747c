package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/catalogs"
	"fencepost/actors/lane"
	"fencepost/internal/catalog/watch"
)

// The catalog says what a database's functions and triggers can do to a session. A session that finds a read of it due asks package
// catalogs for one, and goes on without waiting. So an idle database costs nothing.

// watchFor returns the watch of the catalog on the server that b leads to. Standbys have one of their own, since they may lag.
func (r *Route) watchFor(b *backend.Backend) *watch.Watch {
	if b.Writes() {
		return r.Catalog
	}
	return r.Catalog.Standby()
}

func (l *lease) catalogWatch() *watch.Watch { return l.route.watchFor(l.backend) }

// requestCatalogIfDue has the catalog read on the lease's server.
func (f *Frontend) requestCatalogIfDue() {
	catalogWatch, now := f.lease.catalogWatch(), f.loop.Now()
	usesCatalog := f.mode != Session && f.route.Isolation != IsolateText
	if !usesCatalog || !catalogWatch.Due(now) {
		return
	}
	b, spec := f.lease.backend, f.route.Spec
	ticket, isAllowed := catalogWatch.Take(now, b.Host())
	if !isAllowed {
		return
	}
	read := &catalogs.Read{
		Ticket:     ticket,
		Server:     b.SameServer(catalogs.ApplicationName),
		Pool:       catalogs.Pool{Lane: f.lane, Loop: f.loop, Target: lane.PreferStandby},
		MustBorrow: spec.DBLimit > 0 || spec.UserLimit > 0 || spec.ServerLimit > 0,
	}
	// A further connection could take the place that the pool needs to grow.
	if b.Login().Origin.HasConnectionLimit && spec.Size > 1 {
		read.MustBorrow = true
	}
	if b.Writes() {
		read.Pool.Target = lane.ReadWrite
	}
	f.root.Send(f.deps.Catalogs, read)
}
