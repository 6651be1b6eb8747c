package lane

import (
	"slices"

	"fencepost/actors/shard"
)

// wakeShardMessage is the one shard.Wake message that all lanes share.
var wakeShardMessage = &shard.Wake{}

// reportUseToShard is the callback for backend.Target.Use. It tells the shard that a connection has begun or stopped carrying requests, and
// wakes the shard if necessary.
func (e *entry) reportUseToShard(on bool) {
	if !on {
		e.shard.EndKeepAwake()
	} else if e.shard.BeginKeepAwake() {
		e.hp.lane.reportTo(e.shard, wakeShardMessage)
	}
}

// parkUntilShardWakes holds a checkout back and wakes the shard, which is Resting: it probes its standbys seldom because nobody has used
// it. A backend would hold the request back as well, but its server might turn out to be no longer the primary, and the client would then
// get an error.
func parkUntilShardWakes(l *Lane, co *Checkout) {
	if len(l.waiters.parked) == 0 {
		l.report(wakeShardMessage)
	}
	l.waiters.parked = append(l.waiters.parked, co)
}

// resumeParkedCheckouts submits the parked checkouts again, in their order. If the shard is resting, still or again, they are parked once
// more and the shard is woken again.
func resumeParkedCheckouts(l *Lane) {
	parked := l.waiters.parked
	l.waiters.parked = nil
	for _, co := range parked {
		l.checkout(co)
	}
}

func (w *waiters) removeParked(co *Checkout) {
	w.parked = slices.DeleteFunc(w.parked, func(p *Checkout) bool { return p == co })
}
