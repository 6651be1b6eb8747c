// Package reads has the words of reads on standbys: the modes of the setting, the reasons for which a read stays on the primary, and the
// counts of both.
package reads

import (
	"iter"

	"fencepost/internal/catalog"
	"fencepost/internal/metrics"
)

// Mode is the setting reads.
type Mode uint8

// The modes.
const (
	Primary Mode = iota
	Fresh
	Lagging
)

// Words are those of the modes, in their order.
var Words = [...]string{"primary", "fresh", "lagging"}

func (m Mode) String() string { return Words[m] }

// Reason is why the primary has served a read. The zero value is none.
type Reason uint8

// The reasons. docs/reads.md has them for users.
const (
	Pinned           Reason = iota + 1 // the client listens to channels, or cannot leave the primary's connection
	Pipeline                           // the request has more statements, is followed by others, or is not all there
	Serializable                       // no standby runs at that level
	RepeatableRead                     // a transaction with one snapshot could not move to the primary
	TransactionState                   // a transaction is about to get what could not move with it, such as a cursor
	Looking                            // a look at the catalog is due, which needs a connection to the primary
	NoStandby                          // none serves reads
	NoPrimary                          // none is elected, or the one that answered the barrier has been put in doubt
	NoPosition                         // the servers have no positions that compare (Aurora), or the barrier cannot ask them
	NoAnswer                           // they have not answered it within reads_wait
	Timeline                           // no standby shows that it is on the primary's timeline
	Behind                             // no standby has caught up within reads_wait
	Stalled                            // the standbys keep failing to, so that the read has not waited
	Hidden                             // a standby shows a commit that the primary still hides
	NoConnection                       // the standby's pool gives none
	Refused                            // the standby has refused it
	Conflict                           // the standby has cancelled it for its recovery
	Lost                               // the standby's connection has ended
	Defaults                           // the standby has another default for a setting that can change a result
	Collations                         // the standby has another libc or ICU
	Clock                              // the standby's clock differs from the primary's
	Undescribed                        // the client may rely on a description of the statement that Fencepost no longer has
	byText                             // and those of ByText
	reasons          = byText + Reason(catalog.NotARead) - 1
)

// ByText is the reason for a verdict on a text; none for one that any server may answer.
func ByText(r catalog.Reason) Reason {
	if r == catalog.Anywhere {
		return 0
	}
	return byText + Reason(min(r, catalog.Several)) - 1 // what begins like a read and is none has more behind it
}

var names = [byText]string{"", "pinned", "pipeline", "serializable", "repeatable_read", "transaction_state",
	"catalog_due", "no_standby", "no_primary", "no_position", "no_answer", "timeline", "behind",
	"stalled", "hidden_commit", "no_connection", "refused", "conflict", "lost", "defaults", "collations", "clock", "undescribed"}

func (r Reason) String() string {
	if r >= byText {
		return catalog.Reason(r - byText + 1).String()
	}
	return names[r]
}

// Counts are those of the reads of clients whose mode is not Primary. A read is a request outside of a block that runs SELECT, VALUES, TABLE or
// WITH, or a block that begins READ ONLY. Each counts once. While a standby serves such a transaction with fresh reads, each of its
// requests that reads counts instead, and so does its move to the primary.
type Counts struct {
	// Standby counts those that a standby has begun to answer.
	Standby uint64
	// Wait is how long each took at the barrier, whatever came of it.
	Wait metrics.Histogram

	primary [reasons]uint64
}

// Stays counts a read on the primary.
func (c *Counts) Stays(why Reason) { c.primary[why]++ }

// Primary yields the reads on the primary by the name of their reason: all reasons, always in the same order.
func (c *Counts) Primary() iter.Seq2[string, uint64] {
	return func(yield func(string, uint64) bool) {
		for r := Pinned; r < reasons && yield(r.String(), c.primary[r]); r++ {
		}
	}
}

// Add adds what another lane has counted.
func (c *Counts) Add(o *Counts) {
	c.Standby += o.Standby
	c.Wait.Merge(&o.Wait)
	for r, n := range o.primary {
		c.primary[r] += n
	}
}
