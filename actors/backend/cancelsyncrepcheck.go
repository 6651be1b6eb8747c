package backend

import (
	"context"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/connreserve"
)

// A cancel ends a commit's wait for a synchronous standby: the transaction becomes visible although no standby has it, and the server
// reports success. This file decides whether Fencepost may cancel a request that can commit
// (docs/dev/decisions/0035-our-cancels-and-commits.md).

const (
	// cancelCheckTimeout limits one safety check before a cancel, including its logins, while somebody waits for the verdict.
	cancelCheckTimeout = 2 * time.Second
	// syncRepStallThreshold is how long a commit may wait for its standby before the standby counts as stalled.
	syncRepStallThreshold = 250 * time.Millisecond
	// cancelCheckRetryDelay is the pause before a safety check tries again, for example when the process was writing WAL that may be its
	// commit record.
	cancelCheckRetryDelay = 10 * time.Millisecond
)

// cancelSafetyCheck holds the inputs for deciding whether one cancel is safe. They are copied from the backend, so that a goroutine can use
// them.
type cancelSafetyCheck struct {
	coordinator CancelSafetyCoordinator
	reserve     *connreserve.SlotRequests
	target      Target
	pid         uint32
	access      catalog.WriteVerdict
	// isQueryTimeout is true if the cancel enforces query_timeout. If the request commits in spite of the cancel, a client that is still
	// connected gets SQLSTATE 08007.
	isQueryTimeout bool
	// hasSyncStandbyNames says whether synchronous_standby_names was set, as last known before this check.
	hasSyncStandbyNames bool
}

// cancelVerdict is the result of a cancelSafetyCheck.
type cancelVerdict struct {
	allowed         bool
	hasSyncStandbys bool // the server has synchronous standbys, as far as is known
	// stale says that the check was abandoned (see AbandonSafetyCheck), for example because the server has answered a request meanwhile, or
	// because the connection is gone. The other fields are then not valid.
	stale bool
}

// decide runs the check, and blocks until it has a verdict or ctx ends. If it returns an error, the verdict is based on what was known
// before the failure.
func (c *cancelSafetyCheck) decide(ctx context.Context) (cancelVerdict, error) {
	activity, err := c.coordinator.QueryActivity(ctx, c.target)
	replicated := c.hasSyncStandbyNames || activity.HasSyncStandbyNames
	isSafeUnchecked := !replicated || c.access == catalog.ReadOnly
	if connreserve.IsTooManyConnections(err) && !isSafeUnchecked {
		activity, err = c.activityUsingReserve(ctx)
	}
	if err != nil {
		// If a role's connection limit equals its pool's size, the check cannot log in. A cancel that is safe without a check is therefore
		// still allowed, or that role's requests could never be cancelled.
		return cancelVerdict{allowed: isSafeUnchecked, hasSyncStandbys: replicated}, err
	}
	process := activity.findProcess(c.pid)
	verdict := cancelVerdict{hasSyncStandbys: activity.HasSyncStandbyNames || process.waitsForSyncRep()}
	switch {
	case !verdict.hasSyncStandbys:
		verdict.allowed = true
	case c.access != catalog.MayWrite && !process.HasXID && !process.waitsForSyncRep():
		verdict.allowed = true
		err = c.waitUntilReadMayBeCancelled(ctx, activity)
	case c.isQueryTimeout:
		verdict.allowed, err = c.mayCancelWrite(ctx, activity)
	}
	return verdict, err
}

// waitUntilReadMayBeCancelled waits while the read blocks a write whose cancel is under way. It ignores the processes that block the read
// itself.
func (c *cancelSafetyCheck) waitUntilReadMayBeCancelled(ctx context.Context, activity ServerActivity) error {
	for !c.coordinator.ReserveCancel(c.target.Host, c.pid, ServerActivity{QueriedAt: activity.QueriedAt}) {
		if err := sleepContext(ctx, cancelCheckRetryDelay); err != nil {
			return err
		}
	}
	return nil
}

// mayCancelWrite decides whether query_timeout may cancel a request that may write. It waits until the request is not about to commit, and
// refuses if the request's commit already waits for a standby. Another session can still unblock the request between this check and the
// cancel. That risk is accepted only while the synchronous standbys are connected and not known to be stalled, because they then receive
// the commit a moment later.
func (c *cancelSafetyCheck) mayCancelWrite(ctx context.Context, activity ServerActivity) (bool, error) {
	if !activity.SyncStandbysConnected {
		return false, nil
	}
	if activity.anyProcess(ServerProcess.waitsForSyncRep) {
		later, err := c.activityAfter(ctx, syncRepStallThreshold)
		if err != nil || later.hasCommitStalledSince(activity) {
			return false, err
		}
		activity = later
	}
	// A request that has just got its lock may be about to commit, so an unblocked request must be seen running twice.
	ranBefore := false
	for {
		process := activity.findProcess(c.pid)
		if process.waitsForSyncRep() {
			return false, nil
		}
		farFromCommit := len(process.BlockingPIDs) > 0 || ranBefore && !process.writesWAL()
		if farFromCommit && c.coordinator.ReserveCancel(c.target.Host, c.pid, activity) {
			return true, nil
		}
		wait := cancelSettleTime
		if ranBefore && process.writesWAL() {
			wait = cancelCheckRetryDelay
		}
		ranBefore = len(process.BlockingPIDs) == 0
		var err error
		if activity, err = c.activityAfter(ctx, wait); err != nil {
			return false, err
		}
	}
}

func (c *cancelSafetyCheck) activityAfter(ctx context.Context, d time.Duration) (ServerActivity, error) {
	if err := sleepContext(ctx, d); err != nil {
		return ServerActivity{}, err
	}
	return c.activityUsingReserve(ctx)
}

// activityUsingReserve queries the server's activity for a cancel that cannot be sent without the result. If the server is full, it uses
// the connection reserve, so a pool may have to give up a connection.
func (c *cancelSafetyCheck) activityUsingReserve(ctx context.Context) (activity ServerActivity, _ error) {
	failure := c.reserve.LoginWithRetry(ctx, c.target.reserveLogin(), func() (err error) {
		activity, err = c.coordinator.QueryActivity(ctx, c.target)
		return err
	})
	return activity, failure
}

func sleepContext(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}
