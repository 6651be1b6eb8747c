// Package visible decides when the primary shows every commit that a read on a standby can have seen
// (docs/dev/decisions/0073-answers-wait-for-the-primary.md). It is pure.
//
//		Arrived --> unbounded --Checked--> bounded --Checked, Shown--> confirmed
//		                |                     |
//		                +---------------------+--Tick, Failed, Viewed--> released with a reason
//
//	  - Arrived: a standby has answered a read, so the read's snapshot is older than every query that follows.
//	  - Checked: the standby's xmax bounds the transactions that the read can have seen. Those that have not committed there are ruled out.
//	  - Shown: the primary's snapshot rules out those that it shows. The read is confirmed when none is left.
//	  - Tick, Failed, Viewed: its time is over, a server cannot be queried, or the primary is another one.
package visible

import (
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// Waiter is one answer that is held. The caller leaves it alone from Arrived to its Release. If it arrives again unchanged, it
// goes on waiting for the same commits, and not for later ones.
type Waiter struct {
	Owner any
	// Host is the standby, and Started the start time of its server.
	Host    string
	Started time.Time
	// Epoch is that of the view under which the read was sent there.
	Epoch uint64
	Wait  time.Duration
	// IsPatient says that the primary cannot take the read over, so it waits on when a query has failed.
	IsPatient bool

	// bound is above every transaction that the read can have seen. It is 0 until the standby has answered.
	bound   uint64
	arrived time.Time
	// firstCheck is the number of the first query to the standby after the arrival.
	firstCheck uint64
	// hasAskedPrimary and hasHeardPrimary say that a snapshot was requested for this waiter, and that one has come since its arrival.
	hasAskedPrimary, hasHeardPrimary bool
	// hidden is a transaction that has ended on the standby and not in the primary's last snapshot, or 0.
	hidden uint64
	// needsCheck says that the standby must be queried.
	needsCheck bool
}

// Event is a value, so that a step allocates nothing. Kind says which fields count. The machine does not keep its slices.
type Event struct {
	Kind     EventKind
	Waiter   *Waiter
	Host     string
	Epoch    uint64
	Started  time.Time
	Snapshot role.Snapshot
}

// EventKind is what has happened.
type EventKind uint8

// The events.
const (
	Tick      EventKind = iota // the time is Due
	Arrived                    // Waiter
	Viewed                     // Host is the primary in Epoch, or "". No query that is under way will be answered
	Shown                      // the primary has answered AskPrimary with its Snapshot
	Overheard                  // the primary has sent its Snapshot for another purpose
	Checked                    // Host, whose server has Started then, has answered AskStandby with Snapshot
	Failed                     // the connection to Host is gone, and no answer will come
)

// Effect is what the caller does.
type Effect struct {
	Kind   EffectKind
	Host   string
	Waiter *Waiter
	Why    reads.Reason
	// Snapshot is valid until the next Step.
	Snapshot role.Snapshot
}

// EffectKind says which fields of an Effect count.
type EffectKind uint8

// The effects.
const (
	Release    EffectKind = iota + 1 // Waiter is confirmed, unless there is a reason Why
	AskPrimary                       // Host, for its snapshot; Shown or Failed follows
	AskStandby                       // Host, about the transactions that Snapshot does not show; Checked or Failed follows
)
