// Package lostcommits lists the failovers of a shard that may have lost commits, and whether an operator has acknowledged each. It is pure.
// The members of a fleet merge their lists in any order and come to the same result. No election depends on the lists. See
// docs/dev/decisions/0077-findings-and-lost-commits.md.
package lostcommits

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/internal/role"
)

// MaxFailovers is the most failovers that a List keeps.
const MaxFailovers = 32

// Failover is a failover that may have lost commits. Its JSON is stored, and sent to other members.
type Failover struct {
	// SystemID, Timeline and ForkLSN identify the failover: the new primary has no WAL of that timeline after ForkLSN.
	SystemID uint64 `json:"system_identifier,string"`
	Timeline uint32 `json:"timeline"`
	ForkLSN  uint64 `json:"position,string"`

	OldPrimary role.Host `json:"old_primary"`
	NewPrimary role.Host `json:"new_primary"`
	// LostBytes is how much WAL is missing, at least.
	LostBytes uint64 `json:"bytes"`
	// Commits after Since may be missing. If MayIncludeEarlier is set, commits before Since may be missing too.
	Since             time.Time `json:"since"`
	MayIncludeEarlier bool      `json:"earlier,omitempty"`
	// Acknowledged is set by an operator's ACKNOWLEDGE, and never cleared.
	Acknowledged bool `json:"acknowledged,omitempty"`
}

// ForkLSNText formats ForkLSN as PostgreSQL writes an LSN.
func (f Failover) ForkLSNText() string { return fmt.Sprintf("%X/%X", f.ForkLSN>>32, uint32(f.ForkLSN)) }

func (f Failover) isSame(other Failover) bool {
	return f.SystemID == other.SystemID && f.Timeline == other.Timeline && f.ForkLSN == other.ForkLSN
}

// merge combines two reports of the same failover. For each field it keeps the more cautious value.
func (f Failover) merge(other Failover) Failover {
	if other.Since.Before(f.Since) {
		f.Since = other.Since
	}
	// Members may know a server by different addresses. Any address will do, as long as all members choose the same.
	f.OldPrimary = max(f.OldPrimary, other.OldPrimary)
	f.NewPrimary = max(f.NewPrimary, other.NewPrimary)
	f.LostBytes = max(f.LostBytes, other.LostBytes)
	f.MayIncludeEarlier = f.MayIncludeEarlier || other.MayIncludeEarlier
	f.Acknowledged = f.Acknowledged || other.Acknowledged
	return f
}

// List holds the failovers that may have lost commits, the oldest first. It is never changed in place, so goroutines may share it.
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
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ForkLSN, b.ForkLSN), cmp.Compare(a.Timeline, b.Timeline), cmp.Compare(a.SystemID, b.SystemID))
	})
	for len(merged) > MaxFailovers {
		i := max(0, slices.IndexFunc(merged, isAcknowledged))
		merged = slices.Delete(merged, i, i+1)
	}
	return merged
}

// Unacknowledged returns the failovers whose possible loss of commits no operator has acknowledged yet.
func (l List) Unacknowledged() List { return slices.DeleteFunc(slices.Clone(l), isAcknowledged) }

// HasAcknowledged reports whether the list has an acknowledged entry for the failover.
func (l List) HasAcknowledged(f Failover) bool {
	i := slices.IndexFunc(l, f.isSame)
	return i >= 0 && l[i].Acknowledged
}

func isAcknowledged(f Failover) bool { return f.Acknowledged }
