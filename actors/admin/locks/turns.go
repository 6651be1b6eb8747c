package locks

import (
	"context"
	"slices"
	"time"

	"fencepost/internal/side"
)

// This file tells a blocker from clients that take turns, as at a row that everybody updates. The server does not say since when a lock
// is held. The age of the transaction is no guide, because it includes the time for which the holder itself has waited.

// watchRoots reads the chains again after a while, and marks the roots that have had their turn by then.
func watchRoots(ctx context.Context, conn *side.Conn, graph *Graph, pids []uint32, watch time.Duration) error {
	var roots []uint32
	for _, pid := range pids {
		if root := graph.Root(pid); root != nil && root.mayTakeTurns(watch) && !slices.Contains(roots, root.PID) {
			roots = append(roots, root.PID)
		}
	}
	if roots == nil {
		return nil
	}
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
		root.HadItsTurn = !later.keepsLock(root, pids, watch)
	}
	return nil
}

// mayTakeTurns is false for a client that has been idle for a while, since it had its lock before that.
func (p *Process) mayTakeTurns(watch time.Duration) bool {
	isClient := p.PID != 0 && p.User != ""
	hasBeenIdle := p.State != "active" && p.InState >= watch
	return isClient && !hasBeenIdle
}

// keepsLock reports whether a root of an earlier graph is still in that transaction, or still blocks one of the processes. Neither sign
// is enough: clients with a lock_timeout leave, an advisory lock can outlast a transaction, and the server may hide the transaction.
func (g *Graph) keepsLock(earlier *Process, pids []uint32, elapsed time.Duration) bool {
	now := g.Processes[earlier.PID]
	if now == nil {
		return false
	}
	isSameTransaction := now.InTransaction >= earlier.InTransaction+elapsed
	return isSameTransaction || slices.ContainsFunc(pids, func(pid uint32) bool { return g.Root(pid) == now })
}
