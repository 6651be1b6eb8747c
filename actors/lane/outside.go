package lane

import (
	"slices"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
)

// A client can leave a request behind that must not be cancelled (docs/decisions/0035-our-cancels-and-commits.md). Its connection goes
// outside the pool: the machine forgets it and may open another one. The lane keeps track of it until the backend reports Lost.

// leavePool carries out a backend.LeftPool.
func (e *entry) leavePool() {
	if e.State() != pool.Cleaning {
		return // it is being closed
	}
	e.outside = true
	e.hp.outside = append(e.hp.outside, e)
	e.hp.step(pool.Lost{Slot: e.slot})
}

// forgetOutside drops an entry whose connection has ended outside the pool.
func (hp *hostPool) forgetOutside(e *entry) {
	hp.outside = slices.DeleteFunc(hp.outside, func(other *entry) bool { return other == e })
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
		if e.b.Writes {
			hp.lane.root.Send(e.pid, &backend.Close{Why: whyStranded})
		}
	}
}
