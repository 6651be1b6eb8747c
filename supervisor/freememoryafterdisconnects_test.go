package supervisor

import (
	"fmt"
	"runtime"
	"testing"

	"fencepost/actors/lane"
	"fencepost/soak/rig/poll"
)

func TestMemoryGoesBackAfterLargeClients(t *testing.T) {
	t.Parallel()
	type state struct {
		departed, clients int64
		heldMiB           uint64
	}
	changes := map[int]state{
		0:  {1, 1, 10},    // The heap is small.
		10: {2, 100, 80},  // It has grown.
		11: {3, 100, 80},  // A further departure delays the decision.
		20: {4, 99, 90},   // Little has changed.
		30: {103, 0, 90},  // The large clients have left.
		40: {103, 9, 400}, // Nobody has left.
	}
	var d memoryReleaseTrigger
	var now state
	var at []int
	for second := range 50 {
		if change, found := changes[second]; found {
			now = change
		}
		if d.disconnectsJustPaused(now.departed) && d.isReleaseWorthwhile(now.clients, now.heldMiB<<20) {
			d.recordRelease(now.clients, now.heldMiB<<20)
			at = append(at, second)
		}
	}
	if got := fmt.Sprint(at); got != "[14 33]" {
		t.Errorf("at the seconds %s", got)
	}
}

// The keys of a pool last as long as something can use them.
func TestKeysOfUnusedPoolsAreForgotten(t *testing.T) {
	t.Parallel()
	var ring keyring
	used := lane.PoolKey{Database: "used", ServerUser: "app"}
	keys := ring.proven(used, nil)
	for i := range 1000 {
		ring.proven(lane.PoolKey{Database: fmt.Sprint(i), ServerUser: "app"}, nil)
	}
	poll.Await(t, "only the used pool is known", func() bool {
		runtime.GC()
		ring.mu.Lock()
		defer ring.mu.Unlock()
		return len(ring.pools) == 1
	})
	if ring.proven(used, nil) != keys {
		t.Error("the used pool has lost its keys")
	}
}
