// Package lockgraph queries a server for which processes block which, and finds the root of a chain of lock waits
// (docs/dev/decisions/0045-holders-and-queries.md). It needs no privilege, and it never cancels or terminates a process.
package lockgraph

import (
	"slices"
	"time"
)

// ServerProcess is a row of pg_stat_activity, or a prepared transaction.
type ServerProcess struct {
	// PID is 0 for a prepared transaction, as in the result of pg_blocking_pids.
	PID uint32
	// GID is the name of a prepared transaction.
	GID string
	// User is empty for the server's own processes, such as autovacuum and the replay of WAL.
	User, Database, Application string
	// Blockers are the first few PIDs that pg_blocking_pids returns for this process.
	Blockers []uint32
	// StrongLock is the lock mode that the process waits for on a table or an index. It is set only if the mode is stronger than the modes
	// that queries and row writes take.
	StrongLock string
	// IsUnconfirmed is set for a root blocker that confirmRootBlockers is still watching, or that released its lock while it was watched.
	IsUnconfirmed bool

	// The server shows the remaining fields only to the process's own role and to members of pg_read_all_stats.
	State, WaitEvent string
	Addr             string
	Port             uint16
	// Query is the beginning of the last statement, with its constants.
	Query                  string
	InTransaction, InState time.Duration
}

// IsActivityHidden reports whether this is a client's process whose activity the server does not show to our role.
func (p *ServerProcess) IsActivityHidden() bool { return p.PID != 0 && p.User != "" && p.State == "" }

// WaitsForSyncStandby reports whether the process has committed, and waits for a synchronous standby.
func (p *ServerProcess) WaitsForSyncStandby() bool { return p.WaitEvent == "SyncRep" }

// Graph holds some processes of a server, and the processes that block them.
type Graph struct {
	Processes map[uint32]*ServerProcess
	// preparedTxnByWaiter maps the PID of a waiting process to the prepared transaction that blocks it.
	preparedTxnByWaiter map[uint32]*ServerProcess
}

// Root returns the root blocker of pid: the process or prepared transaction that keeps pid waiting and waits for no lock itself. If there
// are several, it returns the one with the oldest transaction. It returns nil if pid is not blocked, if pid is in a deadlock, or if the end
// of the chain is not in the graph.
func (g *Graph) Root(pid uint32) *ServerProcess {
	var root *ServerProcess
	seen := map[uint32]bool{pid: true}
	for queue := []uint32{pid}; len(queue) > 0; queue = queue[1:] {
		p := g.Processes[queue[0]]
		if p == nil {
			continue
		}
		if len(p.Blockers) == 0 && p.PID != pid {
			root = withOlderTransaction(root, p)
		}
		root = withOlderTransaction(root, g.preparedTxnByWaiter[p.PID])
		for _, blocker := range p.Blockers {
			if !seen[blocker] {
				seen[blocker] = true
				queue = append(queue, blocker)
			}
		}
	}
	return root
}

// StrongLockWaitersAhead returns the client processes that wait for strong locks ahead of pid in a lock queue, if cancelling them would
// unblock pid. An example is an ALTER TABLE that waits for a backup. It returns nil if pid would then still wait for another process.
func (g *Graph) StrongLockWaitersAhead(pid uint32) (ahead []*ServerProcess) {
	seen := map[uint32]bool{pid: true}
	for queue := []uint32{pid}; len(queue) > 0; queue = queue[1:] {
		p := g.Processes[queue[0]]
		if p == nil || len(p.Blockers) == 0 {
			return nil
		}
		canBeCancelled := p.User != "" // A standby's WAL replay cannot be cancelled.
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

// Place returns the number of processes that pid waits for, directly or through others. The number is therefore higher for a process than
// for each of its blockers.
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

// withOlderTransaction returns the process whose transaction is older, and a if they are equally old. Either may be nil.
func withOlderTransaction(a, b *ServerProcess) *ServerProcess {
	if a == nil || b != nil && b.InTransaction > a.InTransaction {
		return b
	}
	return a
}

func (g *Graph) hasHiddenBlocker(pids []uint32) bool {
	return slices.ContainsFunc(pids, func(pid uint32) bool {
		root := g.Root(pid)
		return root != nil && root.IsActivityHidden() || slices.ContainsFunc(g.StrongLockWaitersAhead(pid), (*ServerProcess).IsActivityHidden)
	})
}
