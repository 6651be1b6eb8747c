package lane

import (
	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/priority"
	"fencepost/internal/monotime"
)

// This file keeps a congested pool informed of the transactions that its clients are running, so that no further transaction of a blocked
// kind overtakes the queue. One lease can contain many transactions: its client may be pinned, keep the connection for lastval(), or send
// the transactions in a pipeline.

// HolderTransaction describes the transaction that the client holding a backend is running.
type HolderTransaction struct {
	// IsOver is set between two transactions. The other fields are then empty.
	IsOver bool
	// NumberInLease tells the transactions of one lease apart. The first is 0.
	NumberInLease uint32
	// StatementHash has the same meaning as priority.TransactionKind.StatementHash.
	StatementHash uint64
	// Began is the transaction's start. It may be too early if the transaction followed another one without a pause.
	Began monotime.Time
}

// NoteTransactionChanged lets a congested pool follow the transaction that b's holder runs. While Stats.Congested is above 0, it must be
// called whenever the holder's CurrentTransaction may have changed. It must be called on the lane's loop.
func NoteTransactionChanged(b *backend.Backend) {
	if e := owner(b); e != nil && e.hp.overtaking != nil {
		e.hp.overtaking.trackHolderTransaction(e)
	}
}

func (o *priorityScheduler) trackHolderTransaction(e *entry) {
	if e.lease.to == nil || e.State() != pool.Leased {
		return
	}
	holder, isClient := e.b.Holder().(ClassifiableClient)
	if !isClient {
		return
	}
	present := holder.CurrentTransaction()
	// A transaction that overtook the queue and then pinned its client keeps the connection, so no further transaction of its kind may
	// overtake.
	lastsOn := e.run != nil && e.run.Overtook && e.b.PinReasons() != 0
	hasEnded := e.run != nil && (present.IsOver || present.NumberInLease != e.run.NumberInLease)
	if hasEnded && !lastsOn {
		e.endPriorityRun(true)
		present.Began = o.hp.lane.now()
	}
	if hasEnded && lastsOn {
		o.endTrialOfPinned(e.run)
	}
	switch {
	case e.run == nil && !present.IsOver:
		mayBeOldTrial := e.slot.IsQuickConn() && e.slot.Since() < o.joinedAt
		since := max(present.Began, e.slot.Since())
		o.beginRun(e, &priority.TransactionRun{
			Kind:          holder.TransactionKind(),
			NumberInLease: present.NumberInLease,
			Enqueued:      since,
			Started:       since,
			IsTrial:       mayBeOldTrial,
			WasNotQueued:  true,
		})
	case e.run != nil && e.run.CurrentStatement != present.StatementHash:
		o.mu.Lock()
		defer o.mu.Unlock()
		e.run.CurrentStatement = present.StatementHash
	}
}

// endTrialOfPinned ends a trial, in which a transaction of an untried kind runs to show whether that kind is quick, when the transaction's
// client stays pinned. Other kinds of transactions can then be tried.
//
// It does so only if a shared limit keeps the pool below its size. In such a pool, the slots of the connections for quick transactions are
// taken from ordinary work. Without further trials, that work would wait beside a free slot for as long as the client stays.
func (o *priorityScheduler) endTrialOfPinned(run *priority.TransactionRun) {
	if o.hp.seat.PoolUsed() >= o.hp.lane.spec.Size {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state.AllowOtherTrials(run)
}
