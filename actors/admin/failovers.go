package admin

import (
	"maps"
	"slices"
	"sync"
	"time"

	"fencepost/internal/metrics"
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
}

// Failovers are the last ones, oldest first, and the counts of all.
type Failovers struct {
	Last             []Failover
	Survived, Failed map[string]uint64 // by kind, by reason
	Unknown          uint64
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
	}
	a.Last = append(a.Last[max(len(a.Last)+1-keptFailovers, 0):], f)
	if f.Code == "" {
		a.Survived[f.Kind]++
	} else {
		a.Failed[f.Reason]++
	}
	if f.Code == pgerr.TransactionOutcomeUnknown {
		a.Unknown++
	}
}

// Failovers returns a copy.
func (l *FailoverLog) Failovers() Failovers {
	l.guard.Lock()
	defer l.guard.Unlock()
	return Failovers{slices.Clone(l.all.Last), maps.Clone(l.all.Survived), maps.Clone(l.all.Failed), l.all.Unknown}
}

// showFailovers is SHOW FAILOVERS.
func showFailovers(x *execution) *table {
	t := &table{columns: "sqsssssss", names: []string{"time", "client", "user", "database", "kind", "result", "code", "reason", "detail"}}
	for _, f := range x.ops.Failovers().Last {
		result := "failed"
		if f.Code == "" {
			result = "survived"
		}
		t.row(timestamp(f.At), f.Client, f.User, f.Database, f.Kind, result, orNull(f.Code), orNull(f.Reason), orNull(f.Detail))
	}
	return t
}

func failoverFamilies(f Failovers) []metrics.Family {
	samples := func(counts map[string]uint64) (all []metrics.Sample) {
		for _, label := range slices.Sorted(maps.Keys(counts)) {
			all = append(all, single(float64(counts[label]), label)...)
		}
		return all
	}
	return []metrics.Family{
		{Name: "failovers_survived_total", Type: metrics.Counter, Labels: []string{"kind"}, Samples: samples(f.Survived),
			Help: "Lost server connections that their clients did not notice, by the kind of request."},
		{Name: "failovers_failed_total", Type: metrics.Counter, Labels: []string{"reason"}, Samples: samples(f.Failed),
			Help: "Lost server connections that their clients were told of, by reason."},
		{Name: "outcomes_unknown_total", Type: metrics.Counter, Samples: single(float64(f.Unknown)),
			Help: "Requests that lost their server connection and may or may not have taken effect."},
	}
}
