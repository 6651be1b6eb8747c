package shard_test

import (
	"testing"
	"time"

	"fencepost/actors/shard/election"
)

// The old primary has one second to show that it still takes writes. A new login could use that up, and the promoted server would be elected.
func TestOldPrimaryKeepsItsConnectionUntilItHasAnswered(t *testing.T) {
	s := settings(hostA, hostB)
	s.Election.OnPromotion = election.HoldOnPromotion
	inPlace(t, s, func(p *place) {
		p.healthy()
		underWay := primary(hostA, 1)
		underWay.Dialled = time.Now().Add(-time.Minute)
		p.probed(primary(hostB, 2), underWay)
		if p.monitor(hostA).anew != 0 {
			t.Error("the monitor reconnects after a probe from before the promotion")
		}
		p.pass(50 * time.Millisecond)
		next := primary(hostA, 1)
		next.Dialled = underWay.Dialled
		p.probed(next)
		p.wantElected("")
		if p.monitor(hostA).anew == 0 {
			t.Error("the monitor does not check where the address leads")
		}
	})
}
