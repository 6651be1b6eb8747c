// Package patrol diagnoses this member while nobody looks at it, and sends the summary to the fleet.
//
// A survey is too expensive to take every second. So the patrol first checks for signs of trouble, which costs next to nothing, and a
// healthy member sends nothing (docs/dev/decisions/0112-findings-of-the-fleet.md).
package patrol

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/actors/shard"
	"fencepost/cluster"
)

// Period is the time between two calls of Round. The following constants count rounds.
const Period = time.Second

const (
	// calmRounds lie between two surveys without a sign of trouble. They find what comes slowly, such as a standby's lag.
	calmRounds = 10
	// troubledRounds lie between two surveys while there are findings or signs.
	troubledRounds = 2
	// allClearRounds is how often an empty summary follows the last finding, since a datagram can be lost.
	allClearRounds = 3
)

// answerLimit bounds each of a round's two waits. Together they stay below cluster.SummaryLasts, so a stuck event loop is reported steadily.
const answerLimit = 1500 * time.Millisecond

// Process is the running member. It is safe for any goroutine.
type Process interface {
	survey.Process
	// Events grows with each error that a client gets, each reload and each console command that changes something.
	Events() uint64
}

// Patrol belongs to one goroutine.
type Patrol struct {
	ops     Process
	round   int
	pileUps pileUps

	// These are as of the last survey.
	surveyed  int
	events    uint64
	views     []*shard.View
	found     diagnosis.Summary
	isPending bool // some of its findings are new, and wait for the next survey to confirm them

	summary   []byte
	sendUntil int
}

// New needs a process with a fleet.
func New(ops Process) *Patrol { return &Patrol{ops: ops} }

// Round blocks for twice answerLimit at most.
func (p *Patrol) Round() {
	p.round++
	waits := p.glance()
	events, views := p.ops.Events(), p.currentViews()
	checksLocks := p.pileUps.isDue(p.round, waits.SlowStatements) || p.found.BlamesHolders()
	hasChanged := events != p.events || !slices.Equal(views, p.views) || p.ops.Draining()
	hasSigns := hasChanged || waits.HasQueue || checksLocks

	pause := calmRounds
	switch {
	case p.isPending:
		pause = 1
	case hasSigns, len(p.found.Findings) > 0:
		pause = troubledRounds
	}
	if p.round-p.surveyed >= pause {
		p.events, p.views = events, views
		p.diagnose(checksLocks)
	}
	if p.round <= p.sendUntil {
		p.ops.System().Root.Send(p.ops.Fleet(), &cluster.PublishSummary{Text: p.summary})
	}
}

// glance wakes the event loops only if there are clients.
func (p *Patrol) glance() (sum lane.Waits) {
	if p.ops.Clients() == 0 {
		return sum
	}
	ctx, cancel := context.WithTimeout(context.Background(), answerLimit)
	defer cancel()
	answers, err := ask.Each(ctx, p.ops.System(), p.ops.Lanes(), func(r chan<- lane.Waits) any { return &lane.DescribeWaits{Reply: r} })
	sum.HasQueue = err != nil
	for _, w := range answers {
		sum.HasQueue = sum.HasQueue || w.HasQueue
		sum.SlowStatements += w.SlowStatements
	}
	return sum
}

func (p *Patrol) currentViews() (views []*shard.View) {
	for _, ref := range p.ops.Shards() {
		views = append(views, ref.View)
	}
	return views
}

func (p *Patrol) diagnose(checksLocks bool) {
	ctx, cancel := context.WithTimeout(context.Background(), answerLimit)
	defer cancel()
	take := survey.TakeLightly
	if checksLocks {
		take = survey.Take
		p.pileUps.checked(p.round)
	}
	found := diagnosis.Summarize(take(ctx, p.ops))
	lasting := found.ConfirmedBy(p.found)
	p.surveyed = p.round
	p.found = found
	p.isPending = len(lasting.Findings) < len(found.Findings)
	p.summary = lasting.Encode()
	if len(lasting.Findings) > 0 {
		p.sendUntil = p.round + troubledRounds + allClearRounds - 1
	}
	p.ops.LoginTrials().Start(p.ops, lasting.LoginsToTry())
}
