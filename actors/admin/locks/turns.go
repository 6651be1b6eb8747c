package locks

import (
	"context"
	"slices"
	"time"

	"fencepost/internal/side"
)

// This file tells a blocker from clients that take turns, as at a row that everybody updates. The server does not say since when a lock
// is held. The age of the transaction is no guide, because it includes the time for which the holder itself has waited.

// watch is how long a root must keep its lock to be blamed.
const watch = time.Second

// watchRoots reads the chains again after a while, and confirms the roots that still have their locks.
func watchRoots(ctx context.Context, conn *side.Conn, graph *Graph, pids []uint32, interim func(*Graph)) error {
	var roots []uint32
	for _, pid := range pids {
		if root := graph.Root(pid); root != nil && root.mayTakeTurns() && !root.IsUnconfirmed {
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
	case <-time.After(watch):
	}
	later := &Graph{Processes: map[uint32]*Process{}}
	if err := followChains(ctx, conn, later, slices.Concat(roots, pids)); err != nil {
		return err
	}
	for _, pid := range roots {
		root := graph.Processes[pid]
		root.IsUnconfirmed = !later.keepsLock(root, pids, watch)
	}
	return nil
}

// mayTakeTurns is false for a client that has been idle for a while, since it had its lock before that.
func (p *Process) mayTakeTurns() bool {
	isClient := p.PID != 0 && p.User != ""
	hasBeenIdle := p.State != "active" && p.InState >= watch
	return isClient && !hasBeenIdle
}

// keepsLock reports whether a root of an earlier graph is still in that transaction or statement. That it still blocks somebody is
// usually no proof, because it may have committed and taken the lock again. It counts for an advisory lock, which can outlast a
// transaction, and where the server hides what the processes do.
func (g *Graph) keepsLock(earlier *Process, pids []uint32, elapsed time.Duration) bool {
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
		return waiter.WaitEvent == "advisory" || waiter.IsHidden() || now.IsHidden()
	})
}

// HasJustBegunToWait reports whether a process waits alone, for a transaction that is younger than age. In a queue, a young root
// says nothing about the wait, because others may have had their turns before it.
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
