package shared

import (
	"maps"
	"slices"
	"sync"
	"time"

	"fencepost/internal/pgerr"
)

// Failover is what became of one client that lost its server connection. It never holds the text of a statement.
type Failover struct {
	At             time.Time
	Client         uint64
	User, Database string
	Kind           string // of the request
	// Code is the SQLSTATE that the client got and Reason why; both are empty if it noticed nothing.
	Code, Reason, Detail string
	// Outcome is what resolve_commits has found: committed, not_committed or unknown. It is empty for other losses.
	Outcome string
}

// Failovers are the last ones, oldest first, and the counts of all.
type Failovers struct {
	Last             []Failover
	Survived, Failed map[string]uint64 // by kind, by reason
	Unknown          uint64
	Outcomes         map[string]uint64
}

const keptFailovers = 100

// FailoverLog collects the failovers of all loops. The zero value is empty.
type FailoverLog struct {
	guard sync.Mutex // of all; nothing is called while it is held
	all   Failovers
}

// AddFailover notes one. A nil log drops it.
func (l *FailoverLog) AddFailover(f Failover) {
	if l == nil {
		return
	}
	l.guard.Lock()
	defer l.guard.Unlock()
	a := &l.all
	if a.Last == nil {
		a.Survived, a.Failed = map[string]uint64{}, map[string]uint64{}
		a.Outcomes = map[string]uint64{}
	}
	a.Last = append(a.Last[max(len(a.Last)+1-keptFailovers, 0):], f)
	if f.Code == "" {
		a.Survived[f.Kind]++
	} else {
		a.Failed[f.Reason]++
	}
	if f.Outcome != "" {
		a.Outcomes[f.Outcome]++
	}
	if f.Code == pgerr.TransactionOutcomeUnknown {
		a.Unknown++
	}
}

// Failovers returns a copy.
func (l *FailoverLog) Failovers() Failovers {
	l.guard.Lock()
	defer l.guard.Unlock()
	return Failovers{slices.Clone(l.all.Last), maps.Clone(l.all.Survived), maps.Clone(l.all.Failed), l.all.Unknown, maps.Clone(l.all.Outcomes)}
}
