package lane

import (
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
)

// A pool normally keeps a connection that is slow to answer an internal query (cleanup.InternalQueryTimeout). This file stops waiting if
// the pool would close the connection afterwards anyway, so that the query does not delay a PAUSE, SWITCHOVER or WAIT_CLOSE.

// internalQueryGracePeriod is how long an internal query may run on a connection that the pool no longer wants, before that connection is
// closed. Most queries end within it, which spares the server's log a line about a lost client.
const internalQueryGracePeriod = time.Second

func (hp *hostPool) abortLateInternalQueries() {
	l := hp.lane
	isSwitchingAway := hp.writers && l.view.Why == shard.WhySwitchover
	var late []*entry
	hp.entries(func(e *entry) {
		isUnwanted := l.paused || l.draining || isSwitchingAway || e.slot.Retiring()
		if isUnwanted && e.runsInternalQuery() && l.now().Sub(e.slot.Since()) >= internalQueryGracePeriod {
			late = append(late, e)
		}
	})
	for _, e := range late {
		e.abortInternalQuery()
	}
}

// abortInternalQuery closes a connection that is running an internal query. The query's answer may arrive before the backend handles Close,
// so the pool must first be told that no client can have the connection.
func (e *entry) abortInternalQuery() {
	if e.fence != nil {
		e.close(e.endFence().co)
		return
	}
	e.hp.step(pool.Retire{Slot: e.slot})
	e.hp.lane.root.Send(e.pid, &backend.Close{Why: "it is due to be closed, and has not answered a query of Fencepost's own"})
}

// runsInternalQuery reports whether the connection is busy with a query that has no result for any client.
func (e *entry) runsInternalQuery() bool {
	return e.fence != nil || e.hp.machine.IsLentForInternalQuery(e.slot) || e.pid != nil && e.b.Cleaner.IsResetting()
}
