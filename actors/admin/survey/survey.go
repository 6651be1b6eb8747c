// Package survey gathers the state of this process from its actors. Take returns it as one plain value, which package diagnosis judges
// and the views draw. The other functions gather single parts, for SHOW and the metrics. Nothing here decides what is wrong.
package survey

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

// Survey is the state of this process at one moment. It is plain data without passwords: written as JSON and read back, it gives the
// same diagnosis. It contains the shapes of statements and the addresses of clients.
type Survey struct {
	At                      time.Time
	Console                 Console
	IsDraining, IsSuspended bool
	// ServesAlone is set while a draining process serves all clients, because they have nowhere else to go.
	ServesAlone bool
	Pauses      []Pause
	// LoopsError is set if an event loop has not answered. The pools are then incomplete, and the shards' queues unknown.
	LoopsError string
	// Delays are the last times that the process did not run, the oldest first.
	Delays []standstill.Delay
	Faults []logfaults.Fault
	// Drain is nil unless a shutdown has waited for its last clients for SlowDrain.
	Drain *Drain

	// RefusedFiles says why changed files are not in force. NeedRestart has the changed keys that only a new process applies.
	RefusedFiles []config.Refusal
	NeedRestart  []string
	// StartObstacles are the mistakes in the running settings that a new process would refuse.
	StartObstacles []string

	// Fleet is nil without a fleet, and with a FleetError.
	Fleet      *cluster.Description
	FleetError string
	// DividesDBLimit says that fleet_max_db_connections is set.
	DividesDBLimit bool
	Readiness      readiness.Verdict
	Trials         []Trial

	Shards []Shard // by name
	Pools  []*Pool // by database and user
	// Holders have the server connections, the oldest first. LacksHolders is set if those of some event loop are missing.
	Holders      []Holder
	LacksHolders bool
	// Waiters are gathered only if a pool's clients have waited for long. The longest wait is first.
	Waiters []frontend.WaiterRow
	Errors  senterrors.Recent
	// ClientLimits are those that refuse clients at present.
	ClientLimits []ClientLimit
}

// Console says where the admin console listens. SocketDir and Host may be empty.
type Console struct {
	SocketDir, Host string
	Port            int
}

// Take asks all actors, and waits until ctx ends at most. An actor that is silent costs only its part.
// If a statement or a queue has lasted for long, its server is queried for locks.
func Take(ctx context.Context, ops Process) *Survey { return take(ctx, ops, true) }

// TakeLightly is Take without the holders, unless a pool's clients wait for them. It then visits no session and queries no server.
func TakeLightly(ctx context.Context, ops Process) *Survey { return take(ctx, ops, false) }

func take(ctx context.Context, ops Process, wantsHolders bool) *Survey {
	settings := ops.Config()
	s := &Survey{At: time.Now(), Console: findConsole(ops), DividesDBLimit: DividesDBLimit(settings)}
	shards := ask.Shards(ops, ops.Shards()...)
	var fleet guard.Group
	fleet.Go(func() { s.addFleet(ctx, ops) }) // It is asked beside the loops, so that neither uses up the other's time.

	rows, err := ask.BriefLanes(ctx, ops)
	s.Pools = Pools(rows)
	if err != nil {
		s.LoopsError = err.Error()
	} else {
		s.IsSuspended = isSuspended(ctx, ops)
		if wantsHolders || len(s.crowdedDatabases((*Pool).StallsClients)) > 0 {
			s.addHolders(ctx, ops, (*Pool).StallsClients)
		}
	}
	fleet.Wait()

	queues := Queues(rows, err)
	for _, d := range shards.Answers(ctx) {
		s.Shards = append(s.Shards, newShard(d, settings.Shards[d.Name], queues[d.Name]))
	}
	s.IsDraining = ops.Draining()
	s.ServesAlone = s.IsDraining && ops.ServesAlone()
	s.Pauses = ops.Pauses()
	s.Trials = ops.LoginTrials().results()
	s.Readiness = ops.Readiness()
	s.RefusedFiles = ops.RefusedFiles()
	s.NeedRestart = settings.NeedRestart
	s.StartObstacles = settings.StartObstacles
	s.Errors = ops.SentErrors()
	s.addClientLimits(ctx, ops)
	s.Delays = ops.Delays()
	s.Faults = ops.Faults()
	s.addDrain(ctx, ops)
	return s
}

// TakePools is Take for the pools, their clients and their servers. The caller says which pools have kept their clients waiting.
func TakePools(ctx context.Context, ops Process, hasLongWait func(*Pool) bool) *Survey {
	rows, _ := ask.BriefLanes(ctx, ops) // A silent loop shows in LacksHolders.
	s := &Survey{At: time.Now(), Pools: Pools(rows)}
	if len(s.crowdedDatabases(hasLongWait)) > 0 {
		shards := ask.Shards(ops, ops.Shards()...)
		s.addHolders(ctx, ops, hasLongWait)
		for _, d := range shards.Answers(ctx) {
			s.Shards = append(s.Shards, newShard(d, nil, Queue{}))
		}
	}
	return s
}

// DividesDBLimit reports whether fleet_max_db_connections is set.
func DividesDBLimit(settings *config.Config) bool {
	return settings.Fleet != nil && settings.Fleet.MaxDBConnections > 0
}

func (s *Survey) addFleet(ctx context.Context, ops Process) {
	fleet, err := ask.Fleet(ctx, ops)
	s.Fleet = fleet
	if err != nil {
		s.FleetError = err.Error()
	}
}

func (s *Survey) addHolders(ctx context.Context, ops Process, hasLongWait func(*Pool) bool) {
	crowded := s.crowdedDatabases(hasLongWait)
	if len(crowded) == 0 && !slices.ContainsFunc(s.Pools, (*Pool).isInUse) {
		return
	}
	held, err := holders(ctx, ops)
	if len(crowded) > 0 {
		s.Waiters, _, _ = Waiters(ctx, ops) // The cause of a wait does not depend on them.
	}
	ops.LockChecks().annotate(ctx, ops, held, func(h *Holder) bool { return h.InState >= frontend.LongWait || crowded[h.Pool.Database] })
	s.Holders = held
	s.LacksHolders = err != nil
}

// crowdedDatabases are those whose clients may be waiting for the holders of a pool.
func (s *Survey) crowdedDatabases(hasLongWait func(*Pool) bool) map[string]bool {
	crowded := map[string]bool{}
	for _, p := range s.Pools {
		if hasLongWait(p) && !p.IsStopped() {
			crowded[p.Key.Database] = true
		}
	}
	return crowded
}

func isSuspended(ctx context.Context, ops Process) bool {
	// A loop that does not answer is not known to be suspended.
	answers, _ := ask.Each(ctx, ops.System(), ops.Sessions(), func(r chan<- bool) any { return &frontend.DescribeSuspension{Reply: r} })
	return slices.Contains(answers, true)
}

func findConsole(ops Process) Console {
	settings := &ops.Config().Fencepost
	c := Console{SocketDir: settings.UnixSocketDir, Port: settings.ListenPort}
	if listening := ops.ListenAddresses(); len(listening) > 0 {
		c.Host, _, _ = net.SplitHostPort(listening[0]) // ListenAddresses has joined them.
	}
	return c
}
