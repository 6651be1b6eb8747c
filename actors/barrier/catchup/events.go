package catchup

import (
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// View is what the machine needs of the shard's decision.
type View struct {
	Epoch    uint64
	Primary  string
	Timeline uint32 // of the primary
	SystemID uint64 // 0: not known
	Standbys []string
	// Against, if there is such a reason, keeps all reads on the primary.
	Against reads.Reason
}

// Waiter is one read. Its memory is the caller's, who leaves it alone from Arrived to its Release.
type Waiter struct {
	Owner any
	Wait  time.Duration // reads_wait
	// Beside is about how many reads the standbys have at hand.
	Beside int
	// Host is the standby that has the read's transaction, or empty. Until Wait is over, no other standby releases the read.
	Host string
	// Clearance is filled in for a Release without a reason.
	Clearance Clearance
}

// Event is a value, so that a step allocates nothing. Kind says which fields count.
type Event struct {
	Kind     EventKind
	Waiter   *Waiter
	View     View
	Host     string
	Server   *role.Proof // of the login of the connection that has answered; not changed afterwards
	Position role.Position
	Replay   role.Replay
}

// EventKind is what has happened.
type EventKind uint8

// The events.
const (
	Tick       EventKind = iota // the time is Due
	Arrived                     // Waiter
	Viewed                      // View is the shard's from now on. With another Epoch, no question that is under way will be answered
	Positioned                  // Host, the primary, has answered: Server, Position
	Replayed                    // Host, a standby, has answered: Server, Replay
	Failed                      // there is no connection to Host any more, and no answer will come
)

// Effect is what the caller does.
type Effect struct {
	Kind   EffectKind
	Host   string
	Waiter *Waiter
	Why    reads.Reason
}

// EffectKind is which of the fields of an Effect count.
type EffectKind uint8

// The effects.
const (
	Release    EffectKind = iota + 1 // Waiter goes to the primary for the reason Why, and without one where its Clearance says
	AskPrimary                       // Host; Positioned or Failed follows
	AskStandby                       // Host; Replayed or Failed follows
	Drop                             // the connection to Host leads to a server that is not what the view says. No Failed need follow
	Forked                           // Host was ahead of the primary, so it has another history; see Machine.Fork
	Bug                              // an answer to no question
)
