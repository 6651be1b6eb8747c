// Package lost lists the failovers of a shard that may have lost commits, and whether an operator has acknowledged each. It is pure.
// The members of a fleet merge their lists in any order and come to the same result. No election depends on them.
// See docs/dev/decisions/0077-findings-and-lost-commits.md.
package lost

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// MaxFailovers bounds a List.
const MaxFailovers = 32

// Failover is a failover that may have lost commits. Its JSON is stored, and sent to other members.
type Failover struct {
	// SystemID, Timeline and Fork identify the failover: the new primary has nothing of that timeline after the WAL position Fork.
	SystemID uint64 `json:"system_identifier,string"`
	Timeline uint32 `json:"timeline"`
	Fork     uint64 `json:"position,string"`

	From role.Host `json:"old_primary"`
	To   role.Host `json:"new_primary"`
	// Bytes is how much WAL is missing, at least.
	Bytes uint64 `json:"bytes"`
	// Commits after Since may be missing. If Earlier is set, so may commits before it.
	Since   time.Time `json:"since"`
	Earlier bool      `json:"earlier,omitempty"`
	// Acknowledged is set by an operator's ACKNOWLEDGE, and never cleared.
	Acknowledged bool `json:"acknowledged,omitempty"`
}

// Position is Fork as PostgreSQL writes it.
func (f Failover) Position() string { return fmt.Sprintf("%X/%X", f.Fork>>32, uint32(f.Fork)) }

func (f Failover) isSame(other Failover) bool {
	return f.SystemID == other.SystemID && f.Timeline == other.Timeline && f.Fork == other.Fork
}

// merge combines two reports of one failover into the more cautious one.
func (f Failover) merge(other Failover) Failover {
	if other.Since.Before(f.Since) {
		f.Since = other.Since
	}
	// Members may know a server by different addresses. Any will do, if all choose alike.
	f.From = max(f.From, other.From)
	f.To = max(f.To, other.To)
	f.Bytes = max(f.Bytes, other.Bytes)
	f.Earlier = f.Earlier || other.Earlier
	f.Acknowledged = f.Acknowledged || other.Acknowledged
	return f
}

// List has the oldest failover first. It is never changed in place, so goroutines may share it.
type List []Failover

// Merge returns the list with the reports added. Beyond MaxFailovers the oldest are dropped, beginning with acknowledged ones.
func (l List) Merge(reports ...Failover) List {
	merged := slices.Clone(l)
	for _, report := range reports {
		report.Since = report.Since.Round(0).UTC() // This makes it equal to the same time from a file.
		i := slices.IndexFunc(merged, report.isSame)
		if i < 0 {
			merged = append(merged, report)
		} else {
			merged[i] = merged[i].merge(report)
		}
	}
	slices.SortFunc(merged, func(a, b Failover) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Fork, b.Fork), cmp.Compare(a.Timeline, b.Timeline), cmp.Compare(a.SystemID, b.SystemID))
	})
	for len(merged) > MaxFailovers {
		i := max(0, slices.IndexFunc(merged, isAcknowledged))
		merged = slices.Delete(merged, i, i+1)
	}
	return merged
}

// Unacknowledged returns the failovers that still need an operator.
func (l List) Unacknowledged() List { return slices.DeleteFunc(slices.Clone(l), isAcknowledged) }

// HasAcknowledged reports whether the list has the failover as acknowledged.
func (l List) HasAcknowledged(f Failover) bool {
	i := slices.IndexFunc(l, f.isSame)
	return i >= 0 && l[i].Acknowledged
}

func isAcknowledged(f Failover) bool { return f.Acknowledged }
