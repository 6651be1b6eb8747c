package lane

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
)

// A client can leave a request behind that must not be cancelled (docs/dev/decisions/0035-our-cancels-and-commits.md). Its connection goes
// outside the pool: the machine forgets it and may open another one. The lane keeps track of it until the backend reports Lost.
// It goes on counting against max_db_connections, max_user_connections and max_server_connections, which protect the server.

// leavePool carries out a backend.LeftPool.
func (e *entry) leavePool() {
	if e.State() != pool.Cleaning {
		return // it is being closed
	}
	e.endRun(false)
	e.outside = true
	e.hp.outside = append(e.hp.outside, e)
	e.hp.seat.CountBeyond() // the machine is about to give back its permit
	e.hp.step(pool.Lost{Slot: e.slot})
}

// forgetOutside drops an entry whose connection has ended outside the pool.
func (hp *hostPool) forgetOutside(e *entry) {
	at := slices.Index(hp.outside, e)
	if at < 0 {
		return
	}
	hp.outside = slices.Delete(hp.outside, at, at+1)
	hp.seat.ReleaseBeyond()
}

// connections calls f for every backend of the pool, and for those outside it.
func (hp *hostPool) connections(f func(*entry)) {
	hp.entries(f)
	for _, e := range hp.outside {
		f(e)
	}
}

// size is the number of connections, in the pool and outside it.
func (hp *hostPool) size() int { return hp.machine.Size() + len(hp.outside) }

// closeWritersOutside closes the connections outside the pool that may write, when their server has lost its role.
func (hp *hostPool) closeWritersOutside() {
	for _, e := range hp.outside {
		if e.b.Writes() {
			hp.lane.root.Send(e.pid, &backend.Close{Why: whyStranded})
		}
	}
}
