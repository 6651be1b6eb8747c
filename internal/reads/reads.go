// Package reads defines the types that are shared by the code for reads on standbys: the modes of the setting "reads", the reasons for
// which a read stays on the primary, and the counters of reads.
package reads

import (
	"iter"

	"fencepost/internal/catalog"
	"fencepost/internal/metrics"
)

// Mode is a value of the setting "reads".
type Mode uint8

// The modes.
const (
	ModePrimary Mode = iota
	ModeFresh
	ModeLagging
)

// ModeNames has the name of each Mode, indexed by the Mode.
var ModeNames = [...]string{"primary", "fresh", "lagging"}

func (m Mode) String() string { return ModeNames[m] }

// ServedByPrimaryReason is the reason why a read was served by the primary. The zero value means no reason.
type ServedByPrimaryReason uint8

// The reasons. docs/reads.md explains them for users.
const (
	ClientPinned              ServedByPrimaryReason = iota + 1 // the session needs the primary, as for LISTEN, or login defaults differ
	PipelinedRequest                                           // the request has several statements, is followed by others, or is incomplete
	Serializable                                               // a standby cannot run at this isolation level
	RepeatableRead                                             // a transaction with one snapshot could not move to the primary later
	UnmovableTransactionState                                  // a transaction is about to get state that cannot move, such as a cursor
	CatalogRefreshDue                                          // the catalog must be checked, which needs a connection to the primary
	NoStandby                                                  // no standby serves reads
	NoPrimary                                                  // no primary is elected, or the barrier's is in doubt or was replaced
	NoWALPosition                                              // WAL positions cannot be compared (Aurora), or the barrier cannot query them
	BarrierUnanswered                                          // the servers have not answered the barrier within reads_wait
	NoStandbyOnTimeline                                        // no standby shows that it is on the primary's timeline
	StandbysBehind                                             // no standby has caught up within reads_wait
	StandbysStalled                                            // the standbys keep failing to catch up, so the read has not waited
	CommitHiddenOnPrimary                                      // a standby shows a commit that the primary still hides
	NoStandbyConnection                                        // the standby's pool has provided no connection
	StandbyRefused                                             // the standby has refused the read, or the session's role or settings
	RecoveryConflict                                           // a conflict with recovery has ended the read, or Fencepost has aborted it
	StandbyConnectionLost                                      // the standby's connection has ended
	DefaultsDiffer                                             // the standby has another default for a setting that can change a result
	CollationsDiffer                                           // the standby has another version of libc or ICU
	ClocksDiffer                                               // the standby's clock differs from the primary's
	RowDescriptionMissing                                      // the client may rely on a statement's description that Fencepost has dropped
	firstCatalogReason                                         // the first of the reasons that FromCatalogReason returns
	reasonCount               = firstCatalogReason + ServedByPrimaryReason(catalog.NotARead) - 1
)

// FromCatalogReason converts the catalog's verdict on a statement's text to a ServedByPrimaryReason. It returns 0 for a text that any server may
// answer.
func FromCatalogReason(r catalog.NeedsPrimaryReason) ServedByPrimaryReason {
	if r == catalog.StandbySafe {
		return 0
	}
	// NotARead counts as MultipleStatements: a text that begins like a read but is not a read must have further statements.
	return firstCatalogReason + ServedByPrimaryReason(min(r, catalog.MultipleStatements)) - 1
}

var reasonNames = [firstCatalogReason]string{"", "pinned", "pipeline", "serializable", "repeatable_read", "transaction_state",
	"catalog_due", "no_standby", "no_primary", "no_position", "no_answer", "timeline", "behind",
	"stalled", "hidden_commit", "no_connection", "refused", "conflict", "lost", "defaults", "collations", "clock", "undescribed"}

func (r ServedByPrimaryReason) String() string {
	if r >= firstCatalogReason {
		return catalog.NeedsPrimaryReason(r - firstCatalogReason + 1).String()
	}
	return reasonNames[r]
}

// Counts counts the reads of clients whose mode is not ModePrimary. A read is either a request outside a transaction block that runs
// SELECT, VALUES, TABLE or WITH, or a whole transaction block that begins READ ONLY. Each read counts once.
//
// The exception is a READ ONLY transaction while a standby serves it in ModeFresh. Each of its requests that reads counts separately, and
// so does its move to the primary.
type Counts struct {
	// OnStandby counts the reads that a standby has begun to answer.
	OnStandby uint64
	// BarrierWait records how long each read has waited at the barrier, whatever the outcome.
	BarrierWait metrics.Histogram

	onPrimary [reasonCount]uint64
}

// CountOnPrimary counts a read on the primary.
func (c *Counts) CountOnPrimary(why ServedByPrimaryReason) { c.onPrimary[why]++ }

// OnPrimaryByReason yields the name of each reason with its number of reads on the primary. It yields all reasons, always in the same
// order.
func (c *Counts) OnPrimaryByReason() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for r := ClientPinned; r < reasonCount && yield(r.String(), c.onPrimary[r]); r++ {
		}
	}
}

// Add adds what another lane has counted.
func (c *Counts) Add(o *Counts) {
	c.OnStandby += o.OnStandby
	c.BarrierWait.Merge(&o.BarrierWait)
	for r, n := range o.onPrimary {
		c.onPrimary[r] += n
	}
}
