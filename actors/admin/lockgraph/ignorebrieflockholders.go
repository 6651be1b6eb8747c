package lockgraph

import (
	"context"
	"slices"
	"time"

	"fencepost/internal/sideconn"
)

// This file distinguishes a real blocker from clients that take turns at a lock, for example on a row that all of them update. The server
// does not report how long a lock has been held. The age of the transaction is no guide, because it includes the time that the lock's
// holder spent waiting itself.

// confirmDelay is how long a root blocker, the process at the end of a chain of lock waits, must keep its lock to count as more than a
// brief holder.
const confirmDelay = time.Second

// confirmRootBlockers reads the chains of lock waits again after confirmDelay, and confirms the root blockers that still hold their locks.
// It calls interim before it waits. It returns at once if no blocker needs confirmation.
func confirmRootBlockers(ctx context.Context, conn *sideconn.Conn, graph *Graph, pids []uint32, interim func(*Graph)) error {
	var roots []uint32
	for _, pid := range pids {
		if root := graph.Root(pid); root != nil && root.needsConfirmation() && !root.IsUnconfirmed {
			root.IsUnconfirmed = true
			roots = append(roots, root.PID)
		}
	}
	if roots == nil {
		return nil
	}
	interim(graph)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(confirmDelay):
	}
	later := &Graph{Processes: map[uint32]*ServerProcess{}}
	if err := followChains(ctx, conn, later, slices.Concat(roots, pids)); err != nil {
		return err
	}
	for _, pid := range roots {
		root := graph.Processes[pid]
		root.IsUnconfirmed = !later.stillHoldsLock(root, pids, confirmDelay)
	}
	return nil
}

// needsConfirmation reports whether a root blocker, the process at the end of a chain of lock waits, must be checked again to see that it
// keeps its lock. That is true only for a client's process. It is false for a client that has been idle for confirmDelay, because that
// client took its lock before it became idle.
func (p *ServerProcess) needsConfirmation() bool {
	isClient := p.PID != 0 && p.User != ""
	hasBeenIdle := p.State != "active" && p.InState >= confirmDelay
	return isClient && !hasBeenIdle
}

// stillHoldsLock reports whether a blocking process from an earlier graph has kept its lock until this graph. That is true if it is still
// in the same transaction or statement.
//
// Merely blocking a waiter still is usually no proof, because the process may have committed and taken the lock again. It counts in two
// cases: for an advisory lock, which can outlast a transaction, and if the server hides the activity of the blocker or the waiter.
func (g *Graph) stillHoldsLock(earlier *ServerProcess, pids []uint32, elapsed time.Duration) bool {
	now := g.Processes[earlier.PID]
	if now == nil {
		return false
	}
	isSameTransaction := now.InTransaction >= earlier.InTransaction+elapsed
	isSameStatement := now.State == "active" && now.InState >= earlier.InState+elapsed
	return isSameTransaction || isSameStatement || slices.ContainsFunc(pids, func(pid uint32) bool {
		if g.Root(pid) != now {
			return false
		}
		waiter := g.Processes[pid]
		return waiter.WaitEvent == "advisory" || waiter.IsActivityHidden() || now.IsActivityHidden()
	})
}

// HasJustBegunToWait reports whether pid is the only process that waits for its root blocker, and that blocker's transaction is younger
// than age. If there are several waiters, a young blocker says nothing about the length of the wait, because other blockers may have come
// before it.
func (g *Graph) HasJustBegunToWait(pid uint32, age time.Duration) bool {
	root := g.Root(pid)
	if root == nil || root.InTransaction == 0 || root.InTransaction >= age {
		return false
	}
	for other := range g.Processes {
		if other != pid && g.Root(other) == root {
			return false
		}
	}
	return true
}
