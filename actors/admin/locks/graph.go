// Package locks queries a server for who blocks whom, and finds the root of a chain of lock waits
// (docs/dev/decisions/0045-holders-and-queries.md). It needs no privilege, and it ends nothing.
package locks

import (
	"slices"
	"time"
)

// Process is a row of pg_stat_activity, or a prepared transaction.
type Process struct {
	// PID is 0 for a prepared transaction, as in the result of pg_blocking_pids.
	PID uint32
	// GID is the name of a prepared transaction.
	GID string
	// User is empty for the server's own processes, such as autovacuum and the replay of WAL.
	User, Database, Application string
	// Blockers are the first of the processes that keep this one from a lock.
	Blockers []uint32
	// StrongLock is the mode for which it waits on a table or an index, if that is stronger than what queries and writes of rows take.
	StrongLock string
	// IsUnconfirmed is set for a root that is still being watched, or has released its lock meanwhile.
	IsUnconfirmed bool

	// The server shows the remaining fields only to the process's own role and to members of pg_read_all_stats.
	State, WaitEvent string
	Addr             string
	Port             uint16
	// Query is the beginning of the last statement, with its constants.
	Query                  string
	InTransaction, InState time.Duration
}

// IsHidden reports whether the server withholds what a client's process does.
func (p *Process) IsHidden() bool { return p.PID != 0 && p.User != "" && p.State == "" }

// WaitsForStandby reports whether the process has committed, and waits for a synchronous standby.
func (p *Process) WaitsForStandby() bool { return p.WaitEvent == "SyncRep" }

// Graph has some processes of a server, and those that block them.
type Graph struct {
	Processes map[uint32]*Process
	// prepared has the prepared transactions by the process that waits for them.
	prepared map[uint32]*Process
}

// Root returns what keeps a process waiting and does not wait for a lock itself. Of several, it takes the oldest transaction.
// It returns nil if the process is not blocked, in a deadlock, and if the end of the chain is not in the graph.
func (g *Graph) Root(pid uint32) *Process {
	var root *Process
	seen := map[uint32]bool{pid: true}
	for queue := []uint32{pid}; len(queue) > 0; queue = queue[1:] {
		p := g.Processes[queue[0]]
		if p == nil {
			continue
		}
		if len(p.Blockers) == 0 && p.PID != pid {
			root = older(root, p)
		}
		root = older(root, g.prepared[p.PID])
		for _, blocker := range p.Blockers {
			if !seen[blocker] {
				seen[blocker] = true
				queue = append(queue, blocker)
			}
		}
	}
	return root
}

// Ahead returns the clients' requests for strong locks behind which a process is queued, if cancelling them would free it.
// An example is an ALTER TABLE that waits for a backup. It returns nil if the process would then still wait for somebody else.
func (g *Graph) Ahead(pid uint32) (ahead []*Process) {
	seen := map[uint32]bool{pid: true}
	for queue := []uint32{pid}; len(queue) > 0; queue = queue[1:] {
		p := g.Processes[queue[0]]
		if p == nil || len(p.Blockers) == 0 {
			return nil
		}
		canBeCancelled := p.User != "" // A standby's replay of WAL cannot.
		if p.PID != pid && p.StrongLock != "" && canBeCancelled {
			ahead = append(ahead, p)
			continue
		}
		for _, blocker := range p.Blockers {
			if !seen[blocker] {
				seen[blocker] = true
				queue = append(queue, blocker)
			}
		}
	}
	return ahead
}

// Place counts the processes for which one waits, directly or through others. So a process has a later place than each of its blockers.
func (g *Graph) Place(pid uint32) int {
	found := []uint32{pid}
	for i := 0; i < len(found); i++ {
		p := g.Processes[found[i]]
		if p == nil {
			continue
		}
		for _, blocker := range p.Blockers {
			if !slices.Contains(found, blocker) {
				found = append(found, blocker)
			}
		}
	}
	return len(found) - 1
}

// older prefers a unless b's transaction is older. Both may be nil.
func older(a, b *Process) *Process {
	if a == nil || b != nil && b.InTransaction > a.InTransaction {
		return b
	}
	return a
}

func (g *Graph) hasHiddenBlocker(pids []uint32) bool {
	return slices.ContainsFunc(pids, func(pid uint32) bool {
		root := g.Root(pid)
		return root != nil && root.IsHidden() || slices.ContainsFunc(g.Ahead(pid), (*Process).IsHidden)
	})
}
