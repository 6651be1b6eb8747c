package lane

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
)

// A pool keeps a connection that is slow to answer a query of Fencepost's own (backend.OwnQueryLimit). This file ends that wait for a
// connection that the pool would close afterwards anyway, so that the query delays no PAUSE, SWITCHOVER or WAIT_CLOSE.

// ownQueryPatience lets most such queries end, which spares the server's log a line about a lost client.
const ownQueryPatience = time.Second

func (hp *hostPool) tickOwnQueries() {
	l := hp.lane
	isSwitchingAway := hp.writers && l.view.Why == shard.WhySwitchover
	var late []*entry
	hp.entries(func(e *entry) {
		isUnwanted := l.paused || l.draining || isSwitchingAway || e.slot.Retiring()
		if isUnwanted && e.runsOwnQuery() && l.now().Sub(e.slot.Since()) >= ownQueryPatience {
			late = append(late, e)
		}
	})
	for _, e := range late {
		e.giveUpOwnQuery()
	}
}

// giveUpOwnQuery closes the connection. The answer may overtake the backend's Close, so the pool must first know that no client can have it.
func (e *entry) giveUpOwnQuery() {
	if e.fence != nil {
		e.close(e.endFence().co)
		return
	}
	e.hp.step(pool.Retire{Slot: e.slot})
	e.hp.lane.root.Send(e.pid, &backend.Close{Why: "it is due to be closed, and has not answered a query of Fencepost's own"})
}

// runsOwnQuery reports whether the connection is busy with a query that has no result for any client.
func (e *entry) runsOwnQuery() bool {
	return e.fence != nil || e.hp.machine.IsLent(e.slot) || e.pid != nil && e.b.IsResetting()
}
