package twins

import (
	"context"
	"fmt"
	"slices"
	"time"

	"fencepost/soak/rig/poll"
)

// A direct session has locks only while it is in a transaction. The watcher here waits until the same is true through Fencepost. A lock
// that stays is a failure only when the patience is over, so a slow machine can make the watcher miss one, but not invent one.

// lockingProcesses has a row for each server process that has locked a relation for more than reading.
const lockingProcesses = `SELECT string_agg(relation::regclass || ' ' || mode, ', ') FROM pg_locks
	WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database()) AND locktype = 'relation' AND mode <> 'AccessShareLock'
	GROUP BY pid`

// stalledAfter is the number of polls without a new parcel after which a pipeline counts as stalled.
const stalledAfter = 20

// watchLocks waits until no more server processes have locks than clients are in transactions.
func (r *recorder) watchLocks(ctx context.Context) error {
	return r.watchLocksUntil(ctx, func() (bool, error) { return true, nil })
}

// watchLocksOfSlowReader is watchLocks for the time when a pipeline of parcels has stalled.
func (r *recorder) watchLocksOfSlowReader(ctx context.Context) error {
	var last []string
	unchanged := 0
	return r.watchLocksUntil(ctx, func() (bool, error) {
		parcels, err := r.through.rows("SELECT count(*) FROM common.parcels")
		unchanged++
		if !slices.Equal(parcels, last) {
			last, unchanged = parcels, 0
		}
		return unchanged >= stalledAfter, err
	})
}

func (r *recorder) watchLocksUntil(ctx context.Context, isAtRest func() (bool, error)) error {
	inTransactions, _ := holders(r.clients, outside)
	var locks []string
	err := poll.Within(ctx, r.Patience, 2*time.Millisecond, func() (bool, error) {
		atRest, err := isAtRest()
		if err != nil || !atRest {
			return false, err
		}
		locks, err = r.through.rows(lockingProcesses)
		return len(locks) <= inTransactions, err
	})
	if err != nil {
		return fmt.Errorf("%d clients are in transactions, and server processes keep these locks: %v: %w", inTransactions, locks, err)
	}
	return nil
}
