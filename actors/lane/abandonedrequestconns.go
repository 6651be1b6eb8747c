package lane

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
)

// A client can leave while a request is running that must not be cancelled (docs/dev/decisions/0035-our-cancels-and-commits.md). Its
// connection is then detached from the pool: the pool machine forgets it, and may open another connection. The lane tracks the detached
// connection until the backend reports Lost. Until then it still counts against max_db_connections, max_user_connections and
// max_server_connections, which protect the server.

// detachFromPool takes the connection out of the pool but leaves it open, because it runs a departed client's request that must not be
// cancelled. It is called when the backend has sent backend.LeftPool.
func (e *entry) detachFromPool() {
	if e.State() != pool.Cleaning {
		return // The connection is being closed.
	}
	e.endPriorityRun(false)
	e.outside = true
	e.hp.outside = append(e.hp.outside, e)
	e.hp.seat.AcquireForAbandoned() // The pool machine is about to give back this connection's permit.
	e.hp.step(pool.Lost{Slot: e.slot})
}

// forgetDetached drops the entry of a connection that has ended after detachFromPool took it out of the pool.
func (hp *hostPool) forgetDetached(e *entry) {
	at := slices.Index(hp.outside, e)
	if at < 0 {
		return
	}
	hp.outside = slices.Delete(hp.outside, at, at+1)
	hp.seat.ReleaseForAbandoned()
}

// forEachConnection calls f for every connection of the pool, including those that were detached to finish a departed client's request.
func (hp *hostPool) forEachConnection(f func(*entry)) {
	hp.entries(f)
	for _, e := range hp.outside {
		f(e)
	}
}

// connectionCount returns the number of the pool's connections, including those that were detached to finish a departed client's request.
func (hp *hostPool) connectionCount() int { return hp.machine.Size() + len(hp.outside) }

// closeDetachedWriters closes the connections that were detached to finish a departed client's request, if they may write. It is called
// when the host's connections must be replaced because of a new view, and when the lane stops following the host's shard.
func (hp *hostPool) closeDetachedWriters() {
	for _, e := range hp.outside {
		if e.b.Writes() {
			hp.lane.root.Send(e.pid, &backend.Close{Why: whyStranded})
		}
	}
}
