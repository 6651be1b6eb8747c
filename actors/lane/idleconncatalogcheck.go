package lane

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/eventloop"
)

// Normally sessions request reads of the catalog. They also clean up after code that a read shows to be new, such as a replaced function,
// and that their connection may have run (actors/backend/serversession/externalddlleftovers.go). This file does both for inactive
// connections. Otherwise a lock that the new code has taken would block other sessions until the connection's next client comes.

// CatalogReadRequest is a request by a lane or a session to read a database's catalog. It names a connection, on whose server the catalog
// is to be read. It may be used only on the event loop in its field Loop.
type CatalogReadRequest struct {
	Watch   *catalogcache.Watch
	Backend *backend.Backend
	Spec    *PoolSpec
	Lane    *actor.PID
	Loop    eventloop.Loop
}

func (hp *hostPool) tickExternalDDL() {
	if hp.lane.spec.Catalog == nil {
		return
	}
	var mayHoldLocks []*entry
	hp.entries(func(e *entry) {
		isIdle := e.slot.State() == pool.Idle
		if !isIdle && !e.held() {
			return
		}
		catalogWatch := hp.lane.spec.Catalog
		if !e.b.Writes() {
			catalogWatch = catalogWatch.ForStandbys()
		}
		e.readCatalogAfterUse(catalogWatch)
		switch {
		case isIdle:
			e.b.Session.AddExternalDDLLeftovers(catalogWatch)
			if e.b.Session.MayHoldUntrackedLocks() {
				mayHoldLocks = append(mayHoldLocks, e)
			}
		case e.b.PinReasons() != 0 && e.b.Conversation().Idle() && e.b.Session.HasUnappliedExternalDDL(catalogWatch):
			e.b.WakeHolderAfter(0)
		}
	})
	for _, e := range mayHoldLocks {
		hp.step(pool.Retire{Slot: e.slot})
	}
}

// readCatalogAfterUse requests one more read of the database's catalog for a connection that clients have stopped using. It does so if the
// connection's statements call for a refresh, or if DDL ran during the last read, as in a long migration. It requests none after a failed
// read, because then only clients trigger reads.
func (e *entry) readCatalogAfterUse(w *catalogcache.Watch) {
	l := e.hp.lane
	mayConnect := l.deps.ReadCatalog != nil && !l.paused && !l.draining && !e.slot.Retiring()
	if mayConnect && w.IsFetchDue(l.now()) && (e.b.Session.NeedsCatalogRefresh(w) || w.SawDDLDuringLastFetch()) && !w.LastFetchFailed() {
		l.deps.ReadCatalog(CatalogReadRequest{Watch: w, Backend: e.b, Spec: l.spec, Lane: l.self, Loop: l.loop})
	}
}
