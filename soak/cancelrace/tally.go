package cancelrace

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"fencepost/soak/rig/figures"
)

// tally is what the clients of one cell have seen. Safe for concurrent use.
type tally struct {
	statements atomic.Int64 // answered to victims
	rounds     atomic.Int64 // statements of cancellers
	requests   atomic.Int64 // cancel requests sent to Fencepost
	hit        atomic.Int64 // statements that ended with 57014 after their start
	unstarted  atomic.Int64 // … before: in the queue, or at the very beginning
	untouched  atomic.Int64 // statements that were over before their cancel came
	late       atomic.Int64 // cancels that hit a later statement of the client that asked for them
	judged     atomic.Int64 // statements that had to be cancelled
	missed     atomic.Int64 // … and were not
	foreign    atomic.Int64 // 57014 nobody had asked for

	effects figures.List[float64] // ms from a cancel's leaving to its 57014, of statements that had to be cancelled

	mu     sync.Mutex // guards faults
	faults map[string]int
}

// keptFaults bounds the different texts that are kept.
const keptFaults = 20

// fault notes what should not happen and is no foreign hit.
func (t *tally) fault(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.faults == nil {
		t.faults = map[string]int{}
	}
	text := fmt.Sprintf(format, args...)
	if _, known := t.faults[text]; known || len(t.faults) < keptFaults {
		t.faults[text]++
	} else {
		t.faults["others"]++
	}
}

// into copies the counts to a cell's report.
func (t *tally) into(c *Cell) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c.Statements, c.Rounds, c.Requests = t.statements.Load(), t.rounds.Load(), t.requests.Load()
	c.Hit, c.Unstarted, c.Untouched, c.OwnLater = t.hit.Load(), t.unstarted.Load(), t.untouched.Load(), t.late.Load()
	c.Judged, c.Missed, c.Foreign = t.judged.Load(), t.missed.Load(), t.foreign.Load()
	effects := t.effects.All()
	c.EffectP50, c.EffectP99, c.EffectMax = figures.Quantile(effects, 0.5), figures.Quantile(effects, 0.99), figures.Quantile(effects, 1)
	for text, n := range t.faults {
		c.Faults = append(c.Faults, fmt.Sprintf("%d x %s", n, text))
	}
	slices.Sort(c.Faults)
}
