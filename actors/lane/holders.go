package lane

import (
	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/lane/quick"
	"fencepost/internal/mono"
)

// This file keeps a congested pool informed of its holders' transactions, so that no more of a blocked kind overtake. One lease can have
// many: its client may be pinned, keep the connection for lastval(), or send them in a pipeline.

// Transaction is what the holder of a backend does.
type Transaction struct {
	// IsOver is set between two transactions. The other fields are then empty.
	IsOver bool
	// Number tells the transactions of one lease apart. The first is 0.
	Number uint32
	// Statement is as in quick.Kind.
	Statement uint64
	// Began may be too early for one that has followed another without a pause.
	Began mono.Time
}

// FollowHolder is called on the lane's loop whenever the Transaction of a backend's holder may have changed, while Stats.Congested is above 0.
func FollowHolder(b *backend.Backend) {
	if e := owner(b); e != nil && e.hp.overtaking != nil {
		e.hp.overtaking.followHolder(e)
	}
}

func (o *overtaking) followHolder(e *entry) {
	if e.lease.to == nil || e.State() != pool.Leased {
		return
	}
	holder, isClient := e.b.Holder().(Client)
	if !isClient {
		return
	}
	present := holder.Transaction()
	// A transaction that has overtaken and pinned its client keeps the connection, so no more of its kind may follow it.
	lastsOn := e.run != nil && e.run.Overtook && e.b.Pins() != 0
	hasEnded := e.run != nil && (present.IsOver || present.Number != e.run.Number)
	if hasEnded && !lastsOn {
		e.endRun(true)
		present.Began = o.hp.lane.now()
	}
	if hasEnded && lastsOn {
		o.passTrialOn(e.run)
	}
	switch {
	case e.run == nil && !present.IsOver:
		mayBeOldTrial := e.slot.IsExtra() && e.slot.Since() < o.joined
		since := max(present.Began, e.slot.Since())
		o.begin(e, &quick.Run{Kind: holder.Kind(), Number: present.Number, Enqueued: since, Started: since, IsTrial: mayBeOldTrial, IsUnqueued: true})
	case e.run != nil && e.run.Shown != present.Statement:
		o.mu.Lock()
		defer o.mu.Unlock()
		e.run.Shown = present.Statement
	}
}

// passTrialOn takes a run whose client stays pinned. In a pool that a shared limit keeps below its size, the places of the extra connections
// are taken from ordinary work. Without further trials, that work would wait beside a free place for as long as the client stays.
func (o *overtaking) passTrialOn(run *quick.Run) {
	if o.hp.seat.PoolUsed() >= o.hp.lane.spec.Size {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.known.EndTrial(run)
}
