package shard_test

import (
	"testing"
	"time"

	"fencepost/actors/shard"
	"fencepost/internal/role"
)

func waitingFor(d time.Duration) shard.Settings {
	s := settings(hostA, hostB)
	s.Election.LongestClientWait = d
	return s
}

// A process may never see its primary writable. Fresh reads must still not show a commit that the primary hides.
func TestReadOnlyPrimaryWithSynchronousReplication(t *testing.T) {
	inPlace(t, waitingFor(time.Second), func(p *place) {
		p.run(2*time.Second, func() {
			readOnly := answer(hostA, role.ReadOnly, 1)
			readOnly.Synchronous = true
			p.probed(readOnly, standby(hostB))
		})
		p.wantElected(hostA)
		if !p.shard.MayHideCommits() {
			t.Error("the shard does not know that commits wait for a standby")
		}
	})
}

// A SWITCHOVER waits for a new primary that is kept read-only at first, however long clients wait.
func TestSwitchoverToAReadOnlyPrimary(t *testing.T) {
	inPlace(t, waitingFor(time.Second), func(p *place) {
		p.healthy()
		p.send(&shard.PauseWrites{ID: "slow", For: 10 * time.Second})
		switched := func() { p.probed(answer(hostA, role.InRecovery, 2), answer(hostB, role.ReadOnly, 2)) }
		p.run(9*time.Second, switched)
		p.wantElected("")
		p.run(2*time.Second, switched)
		p.wantElected(hostB)
	})
}
