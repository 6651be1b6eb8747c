package lane

import (
	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/catalog/watch"
	"fencepost/internal/eventloop"
)

// Sessions have the catalog read, and deal with the new code in it (backend/newcode.go). This file does both for connections on which
// nothing happens, because a lock that such code has taken would block others until the next client comes.

// CatalogSource is a connection of a lane, on whose server a catalog is to be read. It may be used only on Loop.
type CatalogSource struct {
	Watch   *watch.Watch
	Backend *backend.Backend
	Spec    *PoolSpec
	Lane    *actor.PID
	Loop    eventloop.Loop
}

func (hp *hostPool) tickNewCode() {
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
			catalogWatch = catalogWatch.Standby()
		}
		e.readCatalogAfterUse(catalogWatch)
		switch {
		case isIdle:
			e.b.ReviewNewCode(catalogWatch)
			if e.b.MayHoldUnseenLocks() {
				mayHoldLocks = append(mayHoldLocks, e)
			}
		case e.b.Pins() != 0 && e.b.Conversation().Idle() && e.b.NeedsReview(catalogWatch):
			e.b.WakeHolderAfter(0)
		}
	})
	for _, e := range mayHoldLocks {
		hp.step(pool.Retire{Slot: e.slot})
	}
}

// readCatalogAfterUse has the catalog read once more after the connection's last statement, and after a long migration.
// After a failure only clients cause reads.
func (e *entry) readCatalogAfterUse(w *watch.Watch) {
	l := e.hp.lane
	mayConnect := l.deps.ReadCatalog != nil && !l.paused && !l.draining && !e.slot.Retiring()
	if mayConnect && w.Due(l.now()) && (e.b.AwaitsCatalog(w) || w.OwesRead()) && !w.HasFailed() {
		l.deps.ReadCatalog(CatalogSource{Watch: w, Backend: e.b, Spec: l.spec, Lane: l.self, Loop: l.loop})
	}
}
