package shard

import (
	"sync"
	"time"

	"fencepost/internal/outcome"
	"fencepost/internal/role"
)

// Witness is what the shard's monitors have seen of promotions, for resolve_commits. The shard's actor writes it, and any goroutine
// may ask it.
type Witness struct {
	mu   sync.Mutex // guards seen; nothing blocks while it is held
	seen outcome.Witness
}

// Testify is outcome.Witness.Testify.
func (w *Witness) Testify(present, lost outcome.Server, asked time.Time) outcome.Testimony {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen.Testify(present, lost, asked)
}

// tellWitness takes a monitor's answer, which the trail has heard already.
func (a *decider) tellWitness(o role.Observation) {
	isOfOtherCluster := o.SystemID != a.election.View().Floor.SystemID
	hasForked := isOfOtherCluster || a.mem.trail.ForkOf(o.Host, o.SystemID).Position != 0
	w := &a.cfg.Shard.Witness
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Probed(o, hasForked)
	w.seen.Keep(a.list.has)
}
