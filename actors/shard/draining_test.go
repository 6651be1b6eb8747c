package shard

import (
	"fmt"
	"testing"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// Addresses that come and go take bounded memory, and never displace a standby with connections.
func TestKnownStandbysAreBounded(t *testing.T) {
	t.Parallel()
	var known knownStandbys
	conns := connections{"0": {7: true}}
	for i := range 2 * spareStandbys {
		known.learn([]election.HostRow{{Host: role.Host(fmt.Sprint(i)), Last: role.Observation{Verdict: role.InRecovery}}}, conns)
		if d := known.draining(nil, conns); len(d) != 1 || len(known) != min(i+1, spareStandbys) {
			t.Fatalf("after %d: %d draining, %d known", i+1, len(d), len(known))
		}
	}
}
