package shard

import (
	"sync"
	"time"

	"fencepost/internal/commitoutcome"
	"fencepost/internal/role"
)

// PromotionWitness records what the shard's monitors have seen of promotions, for resolve_commits. The shard's actor writes it, and any
// goroutine may query it.
type PromotionWitness struct {
	mu   sync.Mutex // guards seen; nothing blocks while it is held
	seen commitoutcome.FailoverHistory
}

// EvidenceFor returns what the monitors have seen of the present primary and of the lost server. asked is when the receipt was requested
// from the lost server. It calls commitoutcome.FailoverHistory.EvidenceFor under the witness's lock.
func (w *PromotionWitness) EvidenceFor(present, lost commitoutcome.PrimaryRun, asked time.Time) commitoutcome.ContinuityEvidence {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen.EvidenceFor(present, lost, asked)
}

// updatePromotionWitness records a monitor's observation in the PromotionWitness. The WAL history must have been given the observation
// first.
func (a *decider) updatePromotionWitness(o role.Observation) {
	isOfOtherCluster := o.SystemID != a.election.View().Floor.SystemID
	hasForked := isOfOtherCluster || a.mem.trail.ForkOf(o.Host, o.SystemID).LSN != 0
	w := &a.cfg.Shard.Witness
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.RecordProbe(o, hasForked)
	w.seen.RetainHosts(a.list.has)
}
