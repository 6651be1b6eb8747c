package catchup

import (
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// View is the part of the shard's view that the machine needs.
type View struct {
	Epoch    uint64
	Primary  string
	Timeline uint32 // of the primary
	SystemID uint64 // 0 if not known
	Standbys []string
	// WhyNoStandby keeps all reads on the primary, unless it is 0.
	WhyNoStandby reads.ServedByPrimaryReason
}

// ReadWaiter is one waiting read. The caller owns its memory, but must not touch it from the ReadArrived event until the ReleaseRead effect.
type ReadWaiter struct {
	Owner   any
	MaxWait time.Duration // reads_wait
	// ActiveReads is roughly how many reads the standbys are serving at the moment.
	ActiveReads int
	// RequiredHost is the standby on which the read's transaction is open, or empty. While that standby is known to follow the primary, no
	// other standby releases the read before MaxWait is over.
	RequiredHost string
	// Eligible is filled in for a ReleaseRead without a FallbackReason.
	Eligible EligibleStandbys
}

// Event is an input of the Machine. It is one struct, so that a step allocates nothing. Kind says which fields are valid.
type Event struct {
	Kind     EventKind
	Waiter   *ReadWaiter
	View     View
	Host     string
	Proof    *role.Proof // from the login of the connection that has answered; must not be changed afterwards
	Position role.PrimaryPosition
	Replay   role.StandbyPosition
}

// EventKind says what has happened, and which fields of an Event are valid.
type EventKind uint8

// The events.
const (
	Tick            EventKind = iota // the time from NextTick has come
	ReadArrived                      // Waiter is a new read
	ViewChanged                      // View is the shard's new view. If its Epoch differs, no query under way will be answered
	PrimaryAnswered                  // Host, the primary, has answered; see Proof and Position
	StandbyAnswered                  // Host, a standby, has answered; see Proof and Replay
	ConnFailed                       // the connection to Host is gone, and no answer will come
)

// Effect is an action that the caller of Step must carry out.
type Effect struct {
	Kind           EffectKind
	Host           string
	Waiter         *ReadWaiter
	FallbackReason reads.ServedByPrimaryReason
}

// EffectKind says what the caller must do, and which fields of an Effect are valid.
type EffectKind uint8

// The effects.
const (
	ReleaseRead      EffectKind = iota + 1 // send Waiter to the primary if FallbackReason is set, else to ReadWaiter.Eligible
	AskPrimary                             // query Host; PrimaryAnswered or ConnFailed must follow
	AskStandby                             // query Host; StandbyAnswered or ConnFailed must follow
	CloseConn                              // the connection to Host leads to a server that does not match the view; no ConnFailed need follow
	StandbyDiverged                        // Host was ahead of the primary, so it has another history; see Machine.Divergence
	UnexpectedAnswer                       // an answer has arrived although no query was under way
)
