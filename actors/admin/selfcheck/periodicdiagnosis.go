// Package selfcheck diagnoses this member periodically, even if no operator asks, and sends the summary to the fleet.
//
// A snapshot is too expensive to take every second. The Checker therefore first looks for signs of trouble, which costs next to nothing. A
// healthy member sends nothing (docs/dev/decisions/0112-findings-of-the-fleet.md).
package selfcheck

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/cluster"
)

// TickInterval is the time between two calls of Checker.Tick. The following constants count ticks.
const TickInterval = time.Second

const (
	// healthyIntervalTicks is the interval between two snapshots while there is no sign of trouble. These snapshots find problems that
	// develop slowly, such as a standby's lag.
	healthyIntervalTicks = 10
	// troubledIntervalTicks is the interval between two snapshots while there are findings or signs of trouble.
	troubledIntervalTicks = 2
	// allClearRepeats is how many times an empty summary is sent after the last finding has gone, because a datagram can be lost.
	allClearRepeats = 3
)

// answerTimeout bounds each of the two waits in a tick. Together they stay below cluster.SummaryTTL, so that a stuck event loop is reported
// without interruption.
const answerTimeout = 1500 * time.Millisecond

// Process is the running member. It is safe for any goroutine.
type Process interface {
	introspect.Process
	// Events returns a counter that grows with each error sent to a client, each reload, and each console command that is marked admin (see
	// admin.Console.OnAdminCommand).
	Events() uint64
}

// Checker runs the periodic diagnosis of one member. It must be used from a single goroutine.
type Checker struct {
	ops              Process
	tickCount        int
	lockCheckBackoff lockCheckBackoff

	// These fields describe the state at the last snapshot.
	lastSnapshotTick       int
	lastEventCount         uint64
	lastViews              []*shard.View
	lastSummary            diagnosis.MemberSummary
	hasUnconfirmedFindings bool // some findings are new, and wait for the next snapshot to confirm them

	encodedSummary []byte
	sendUntilTick  int
}

// New returns a Checker for a process, which must have a fleet.
func New(ops Process) *Checker { return &Checker{ops: ops} }

// Tick looks for signs of trouble, runs a diagnosis if one is due, and sends the summary to the fleet if necessary. Call it every
// TickInterval. It blocks for twice answerTimeout at most.
func (p *Checker) Tick() {
	p.tickCount++
	waits := p.sumLaneWaits()
	events, views := p.ops.Events(), p.currentViews()
	checksLocks := p.lockCheckBackoff.isCheckDue(p.tickCount, waits.SlowStatements) || p.lastSummary.HasHolderFindings()
	hasChanged := events != p.lastEventCount || !slices.Equal(views, p.lastViews) || p.ops.Draining()
	hasSigns := hasChanged || waits.HasLongQueue || checksLocks

	pause := healthyIntervalTicks
	switch {
	case p.hasUnconfirmedFindings:
		pause = 1
	case hasSigns, len(p.lastSummary.Findings) > 0:
		pause = troubledIntervalTicks
	}
	if p.tickCount-p.lastSnapshotTick >= pause {
		p.lastEventCount = events
		p.lastViews = views
		p.diagnose(checksLocks)
	}
	if p.tickCount <= p.sendUntilTick {
		p.ops.System().Root.Send(p.ops.Fleet(), &cluster.PublishSummary{Text: p.encodedSummary})
	}
}

// sumLaneWaits adds up the slow statements of all lanes, and reports whether any has a long queue. An event loop that does not answer
// counts as a long queue. The loops are woken only if there are clients.
func (p *Checker) sumLaneWaits() (sum lane.WaitSummary) {
	if p.ops.Clients() == 0 {
		return sum
	}
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	answers, err := ask.ActorOnEachLoop(ctx, p.ops.System(), p.ops.Lanes(), func(r chan<- lane.WaitSummary) any { return &lane.DescribeWaits{Reply: r} })
	sum.HasLongQueue = err != nil
	for _, w := range answers {
		sum.HasLongQueue = sum.HasLongQueue || w.HasLongQueue
		sum.SlowStatements += w.SlowStatements
	}
	return sum
}

func (p *Checker) currentViews() (views []*shard.View) {
	for _, ref := range p.ops.Shards() {
		views = append(views, ref.View)
	}
	return views
}

func (p *Checker) diagnose(checksLocks bool) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	take := introspect.TakeSnapshotHoldersIfWaits
	if checksLocks {
		take = introspect.TakeSnapshot
		p.lockCheckBackoff.recordCheck(p.tickCount)
	}
	found := diagnosis.SummarizeForFleet(take(ctx, p.ops))
	lasting := found.KeepShardsAlsoTroubledIn(p.lastSummary)
	p.lastSnapshotTick = p.tickCount
	p.lastSummary = found
	p.hasUnconfirmedFindings = len(lasting.Findings) < len(found.Findings)
	p.encodedSummary = lasting.Encode()
	if len(lasting.Findings) > 0 {
		p.sendUntilTick = p.tickCount + troubledIntervalTicks + allClearRepeats - 1
	}
	p.ops.FleetLoginTester().StartDueTests(p.ops, lasting.LoginsToTestOnFleet())
}
