package lane

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/eventloop"
)

// Normally sessions request reads of the catalog. This file requests them for inactive connections, so that the next client finds a current
// catalog.

// CatalogReadRequest is a request by a lane or a session to read a database's catalog. It names a connection, on whose server the catalog
// is to be read. It may be used only on the event loop in its field Loop.
type CatalogReadRequest struct {
	Watch   *catalogcache.Watch
	Backend *backend.Backend
	Spec    *PoolSpec
	Lane    *actor.PID
	Loop    eventloop.Loop
}

func (hp *hostPool) tickCatalog() {
	if hp.lane.spec.Catalog == nil {
		return
	}
	hp.entries(func(e *entry) {
		if e.slot.State() == pool.Idle || e.held() {
			e.readCatalogAfterUse()
		}
	})
}

// readCatalogAfterUse requests a read of the database's catalog for a connection that clients have used. It does so if the connection may
// have run newer code, if DDL ran during the last read, as in a long migration, or if its client needs a current catalog. It requests none
// after a failed read, because then only clients trigger reads.
func (e *entry) readCatalogAfterUse() {
	l, need := e.hp.lane, e.b.CatalogNeed()
	w := l.spec.Catalog
	if !e.b.Writes() {
		w = w.ForStandbys()
	}
	mayConnect := l.deps.ReadCatalog != nil && !l.paused && !l.draining && !e.slot.Retiring()
	if !mayConnect || !w.IsFetchDueFor(l.now(), need) || w.LastFetchFailed() {
		return
	}
	mayHaveRunNewCode := w.CatalogFor(need) == nil && need.Since != 0 && e.b.Session.LastClient() != 0
	if mayHaveRunNewCode || w.SawDDLDuringLastFetch() || e.b.ClientNeedsCurrentCatalog() {
		l.deps.ReadCatalog(CatalogReadRequest{Watch: w, Backend: e.b, Spec: l.spec, Lane: l.self, Loop: l.loop})
	}
}
