package frontend

import (
	"fencepost/actors/backend"
	"fencepost/actors/frontend/phase"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/pgerr"
)

// cancelQuery cancels what the client runs or waits for. An idle client has nothing to cancel.
func (f *Frontend) cancelQuery(m *CancelQuery) {
	switch {
	case f.phase == phase.Active:
		f.cancelBackend(&backend.Cancel{Done: m.Done})
		return
	case f.phase == phase.Waiting:
		f.traceWait(f.requested, nil, pgerr.Canceled())
		f.stats.QueueCancels++
		f.takeBack(pgerr.Canceled())
	case f.asked.on(before): // the cleaning waits for our answers
		f.stats.QueueCancels++
		f.backend.Soiled = true
		f.giveBack(pool.Dirty)
		f.refuse(pgerr.Canceled())
	case f.failover.pending():
		f.refuse(pgerr.Canceled())
	case f.stats != nil && !f.asked.on(replaying):
		f.stats.IdleCancels++
	}
	m.Done()
}

func (f *Frontend) cancelBackend(c *backend.Cancel) {
	b := f.backend
	c.Holder = f
	b.Journal.Cancelled = true
	if b.Tracker.Outstanding() == 0 {
		f.stats.IdleCancels++
		c.Done()
		return
	}
	f.root.Send(f.lane, &lane.CancelLease{Backend: b, Cancel: c})
}

// interrupt cancels what runs, for query_timeout. The client's further requests wait until the cancel has arrived: it could hit their commit.
func (f *Frontend) interrupt() {
	b := f.backend
	b.Interrupting = true
	f.cancelBackend(&backend.Cancel{
		MayCommit: f.mayHaveCommitted(),
		Access:    f.unansweredAccess(),
		Spared: func() {
			if f.backend == b {
				f.kill(pgerr.CommitWaits())
			}
		},
		Done: func() {
			switch {
			case f.backend != b:
			case b.Spoiled(): // it may arrive at any time
				f.kill(pgerr.QueryNotCanceled())
			default:
				b.Interrupting = false
				f.endTurn()
			}
		},
	})
}
