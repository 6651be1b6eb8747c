// Package commitvisibility decides when every commit that a read on a standby can have seen is also visible on the primary
// (docs/dev/decisions/0073-answers-wait-for-the-primary.md). It is pure.
//
//	AnswerHeld --> unbounded --StandbyAnswered--> bounded --StandbyAnswered, PrimaryAnswered--> confirmed
//	                   |                             |
//	                   +-----------------------------+--Tick, ConnFailed, ViewChanged--> released with a FailureReason
//
// The events have these meanings for a read:
//
//   - AnswerHeld: a standby has answered the read, so the read's snapshot is older than every query that follows.
//   - StandbyAnswered: the standby's xmax bounds the transactions that the read can have seen. Transactions that have not committed on the
//     standby are ruled out.
//   - PrimaryAnswered: transactions that have ended in the primary's snapshot are ruled out. The read is confirmed when no transaction is
//     left.
//   - Tick, ConnFailed, ViewChanged: the read's wait has timed out, a server cannot be queried, or the primary has changed.
package commitvisibility

import (
	"time"

	"fencepost/internal/reads"
	"fencepost/internal/role"
)

// HeldAnswer is a standby's answer to a read. It is kept from the client until every commit that the read can have seen is also visible on
// the primary. The caller must not touch it from the AnswerHeld event until the ReleaseAnswer effect. If the caller submits it again
// unchanged, it goes on waiting for the same commits, and not for later commits.
type HeldAnswer struct {
	Owner any
	// Host is the standby that has run the read, and ServerStartedAt is the start time of its server.
	Host            string
	ServerStartedAt time.Time
	// Epoch is the epoch of the view under which the read was sent to the standby.
	Epoch   uint64
	MaxWait time.Duration
	// WaitsThroughFailures says that the read cannot be repeated on the primary, so the answer keeps waiting when one of the machine's
	// queries fails.
	WaitsThroughFailures bool

	// xidBound is above the ID of every transaction that the read can have seen. It is 0 until the standby has answered a query of the
	// machine.
	xidBound  uint64
	arrivedAt time.Time
	// firstCheck is the number of the first query that is sent to the standby after the waiter's arrival.
	firstCheck uint64
	// hasAskedPrimary says that the primary's snapshot was requested for this waiter. hasPrimarySnapshot says that a snapshot has come since
	// the waiter's arrival.
	hasAskedPrimary, hasPrimarySnapshot bool
	// invisibleXID is a transaction that has ended on the standby but not in the primary's last snapshot, or 0.
	invisibleXID uint64
	// needsStandbyCheck says that the standby must be queried.
	needsStandbyCheck bool
}

// Event is an input of the Machine. It is one struct, so that a step allocates nothing. Kind says which fields are valid. The machine does
// not retain the event's slices.
type Event struct {
	Kind            EventKind
	Waiter          *HeldAnswer
	Host            string
	Epoch           uint64
	ServerStartedAt time.Time
	Snapshot        role.Snapshot
}

// EventKind says what has happened, and which fields of an Event are valid.
type EventKind uint8

// The events.
const (
	Tick                EventKind = iota // the time from NextTick has come
	AnswerHeld                           // Waiter is an answer that must be confirmed
	ViewChanged                          // Host is the primary in Epoch, or "". No query that is under way will be answered
	PrimaryAnswered                      // the primary has answered AskPrimary with its Snapshot
	UnrequestedSnapshot                  // the primary has sent its Snapshot for another purpose
	StandbyAnswered                      // Host has answered AskStandby with Snapshot; its server started at ServerStartedAt
	ConnFailed                           // the connection to Host is gone, and no answer will come
)

// Effect is an action that the caller of Step must carry out.
type Effect struct {
	Kind          EffectKind
	Host          string
	Waiter        *HeldAnswer
	FailureReason reads.ServedByPrimaryReason
	// Snapshot is valid until the next Step.
	Snapshot role.Snapshot
}

// EffectKind says what the caller must do, and which fields of an Effect are valid.
type EffectKind uint8

// The effects.
const (
	ReleaseAnswer EffectKind = iota + 1 // Waiter is confirmed, unless FailureReason is set
	AskPrimary                          // query Host for its snapshot; PrimaryAnswered or ConnFailed must follow
	AskStandby                          // query Host about the transactions not ended in Snapshot; StandbyAnswered or ConnFailed must follow
)
