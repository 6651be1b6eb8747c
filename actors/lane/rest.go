package lane

import (
	"slices"

	"fencepost/actors/shard"
)

// wake is the same for everybody.
var wake = &shard.Wake{}

// use is backend.Target.Use.
func (e *entry) use(on bool) {
	if !on {
		e.shard.Unuse()
	} else if e.shard.Use() {
		e.hp.lane.reportTo(e.shard, wake)
	}
}

// park keeps a checkout back while the shard rests. A backend would hold its request back as well, but on a server that may turn out to
// be deposed, at the cost of an error.
func park(l *Lane, co *Checkout) {
	if len(l.waiters.parked) == 0 {
		l.report(wake)
	}
	l.waiters.parked = append(l.waiters.parked, co)
}

// unpark places the parked checkouts, in their order. If the shard rests, still or again, it is woken anew.
func unpark(l *Lane) {
	parked := l.waiters.parked
	l.waiters.parked = nil
	for _, co := range parked {
		l.checkout(co)
	}
}

func (w *waiters) leaveParked(co *Checkout) {
	w.parked = slices.DeleteFunc(w.parked, func(p *Checkout) bool { return p == co })
}
