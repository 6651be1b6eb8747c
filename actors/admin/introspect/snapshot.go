// Package introspect gathers the state of this process from its actors. TakeSnapshot returns that state as one plain value, which package
// diagnosis evaluates and the console and the status page display. The other functions gather single parts, for SHOW and the metrics.
// Nothing here decides what is wrong.
package introspect

import (
	"context"
	"net"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/cluster"
	"fencepost/cluster/readiness"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/logfaults"
	"fencepost/internal/senterrors"
	"fencepost/internal/standstill"
)

// Snapshot is the state of this process at one moment. It is plain data without passwords: written as JSON and read back, it gives the
// same diagnosis. It contains the shapes of statements and the addresses of clients.
type Snapshot struct {
	At                      time.Time
	Console                 ConsoleAddress
	IsDraining, IsSuspended bool
	// ServesAlone is set while a draining process serves all clients, because they have nowhere else to go.
	ServesAlone bool
	Pauses      []ActivePause
	// LoopsError is set if an event loop has not answered. The pools are then incomplete, and the shards' queues unknown.
	LoopsError string
	// Delays are the most recent periods in which the process did not run, the oldest first.
	Delays []standstill.SchedulingDelay
	Faults []logfaults.Fault
	// Drain is nil unless a shutdown has waited for its last clients for SlowDrainThreshold.
	Drain *DrainProgress

	// RefusedFiles says why changed configuration files are not in force. NeedRestart lists the changed settings that take effect only in a
	// new process.
	RefusedFiles []config.ReloadFailure
	NeedRestart  []string
	// StartObstacles are the mistakes in the running settings that would keep a new process from starting.
	StartObstacles []string
	// IgnoredOldPasswords is that of the running settings.
	IgnoredOldPasswords map[string]string

	// Fleet is nil if no fleet is configured, or if FleetError is set.
	Fleet      *cluster.Description
	FleetError string
	// DividesDBLimit says that fleet_max_db_connections is set.
	DividesDBLimit bool
	Readiness      readiness.RedirectDecision
	Trials         []FailedLoginComparison

	Shards []ShardStatus // sorted by name
	Pools  []*PoolStatus // sorted by database and user
	// Holders are the holders of server connections, the oldest first. They are not gathered if LoopsError is set, and some kinds of
	// snapshot skip them. LacksHolders is set if they were gathered, but those on some event loop are missing.
	Holders      []ConnectionHolder
	LacksHolders bool
	// Waiters are the waiting clients, the longest wait first. They are gathered only if some pool's clients have waited for a long time.
	Waiters []frontend.WaiterRow
	Errors  senterrors.Recent
	// ClientLimits are the limits that are currently refusing clients.
	ClientLimits []ReachedClientLimit
}

// ConsoleAddress says where the admin console listens. SocketDir and Host may be empty.
type ConsoleAddress struct {
	SocketDir, Host string
	Port            int
}

// TakeSnapshot asks all actors for their state, and waits at most until ctx ends. If a shard or the fleet's actor does not answer, only its
// part is missing. If an event loop does not answer, all holders and waiters are missing too. If a statement has run or a client has waited
// for a long time, the server concerned is queried for locks.
func TakeSnapshot(ctx context.Context, ops Process) *Snapshot { return takeSnapshot(ctx, ops, true) }

// TakeSnapshotHoldersIfWaits is like TakeSnapshot, but gathers the holders only if some pool's clients have waited long for a connection. When it
// skips the holders, it visits no session for them and queries no server.
func TakeSnapshotHoldersIfWaits(ctx context.Context, ops Process) *Snapshot {
	return takeSnapshot(ctx, ops, false)
}

func takeSnapshot(ctx context.Context, ops Process, wantsHolders bool) *Snapshot {
	settings := ops.Config()
	s := &Snapshot{At: time.Now(), Console: consoleAddress(ops), DividesDBLimit: HasFleetDBConnectionLimit(settings)}
	shards := ask.RequestShardRows(ops, ops.Shards()...)
	var fleet guard.Group
	fleet.Go(func() { s.addFleet(ctx, ops) }) // The fleet is asked in parallel with the event loops, so that neither uses up the other's time.

	rows, err := ask.BriefLaneRows(ctx, ops)
	s.Pools = MergeLanesByPool(rows)
	if err != nil {
		s.LoopsError = err.Error()
	} else {
		s.IsSuspended = isSuspended(ctx, ops)
		if wantsHolders || len(s.databasesWithLongWaits((*PoolStatus).HasLongWaits)) > 0 {
			s.addHolders(ctx, ops, (*PoolStatus).HasLongWaits)
		}
	}
	fleet.Wait()

	queues := QueuesByShard(rows, err)
	for _, d := range shards.AwaitReplies(ctx) {
		s.Shards = append(s.Shards, newShardStatus(d, settings.Shards[d.Name], queues[d.Name]))
	}
	s.IsDraining = ops.Draining()
	s.ServesAlone = s.IsDraining && ops.ServesWhileDraining()
	s.Pauses = ops.Pauses()
	s.Trials = ops.FleetLoginTester().results()
	s.Readiness = ops.Readiness()
	s.RefusedFiles = ops.RejectedConfigFiles()
	s.NeedRestart = settings.NeedRestart
	s.StartObstacles = settings.StartObstacles
	s.IgnoredOldPasswords = settings.IgnoredOldPasswords
	s.Errors = ops.SentErrors()
	s.addClientLimits(ctx, ops)
	s.Delays = ops.Delays()
	s.Faults = ops.RecentLoggedFaults()
	s.addDrain(ctx, ops)
	return s
}

// TakePoolsSnapshot is like TakeSnapshot, but covers only the pools. It adds the holders, the waiters and the shards if hasLongWait is true
// for some pool that is neither paused nor unavailable.
func TakePoolsSnapshot(ctx context.Context, ops Process, hasLongWait func(*PoolStatus) bool) *Snapshot {
	rows, _ := ask.BriefLaneRows(ctx, ops) // An event loop that does not answer shows only in LacksHolders, if holders are gathered.
	s := &Snapshot{At: time.Now(), Pools: MergeLanesByPool(rows)}
	if len(s.databasesWithLongWaits(hasLongWait)) > 0 {
		shards := ask.RequestShardRows(ops, ops.Shards()...)
		s.addHolders(ctx, ops, hasLongWait)
		for _, d := range shards.AwaitReplies(ctx) {
			s.Shards = append(s.Shards, newShardStatus(d, nil, ShardQueue{}))
		}
	}
	return s
}

// HasFleetDBConnectionLimit reports whether fleet_max_db_connections is set.
func HasFleetDBConnectionLimit(settings *config.Config) bool {
	return settings.Fleet != nil && settings.Fleet.MaxDBConnections > 0
}

func (s *Snapshot) addFleet(ctx context.Context, ops Process) {
	fleet, err := ask.DescribeFleet(ctx, ops)
	s.Fleet = fleet
	if err != nil {
		s.FleetError = err.Error()
	}
}

func (s *Snapshot) addHolders(ctx context.Context, ops Process, hasLongWait func(*PoolStatus) bool) {
	crowded := s.databasesWithLongWaits(hasLongWait)
	if len(crowded) == 0 && !slices.ContainsFunc(s.Pools, (*PoolStatus).isInUse) {
		return
	}
	held, err := localHolders(ctx, ops)
	if len(crowded) > 0 {
		s.Waiters, _, _ = WaitingClients(ctx, ops) // The cause of a wait can be found without this list, so an error is ignored.
	}
	ops.LockWaitChecker().annotateLockWaits(ctx, ops, held, func(h *ConnectionHolder) bool {
		return h.InState >= frontend.LongWaitThreshold || crowded[h.Pool.Database]
	})
	s.Holders = held
	s.LacksHolders = err != nil
}

// databasesWithLongWaits returns the databases whose clients may be waiting for holders to release their connections. It skips pools that
// are paused or unavailable.
func (s *Snapshot) databasesWithLongWaits(hasLongWait func(*PoolStatus) bool) map[string]bool {
	crowded := map[string]bool{}
	for _, p := range s.Pools {
		if hasLongWait(p) && !p.IsPausedOrUnavailable() {
			crowded[p.Key.Database] = true
		}
	}
	return crowded
}

func isSuspended(ctx context.Context, ops Process) bool {
	// A loop that does not answer is not known to be suspended.
	answers, _ := ask.ActorOnEachLoop(ctx, ops.System(), ops.Sessions(), func(r chan<- bool) any { return &frontend.DescribeSuspension{Reply: r} })
	return slices.Contains(answers, true)
}

func consoleAddress(ops Process) ConsoleAddress {
	settings := &ops.Config().Fencepost
	c := ConsoleAddress{SocketDir: settings.UnixSocketDir, Port: settings.ListenPort}
	if listening := ops.ListenAddresses(); len(listening) > 0 {
		c.Host, _, _ = net.SplitHostPort(listening[0]) // This cannot fail, because ListenAddresses returns host:port.
	}
	return c
}
