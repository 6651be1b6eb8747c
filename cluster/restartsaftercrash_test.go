package cluster

import (
	"testing"
	"time"

	"fencepost/cluster/evidence"
)

func TestOnlyARunWithoutFarewellHasCrashed(t *testing.T) {
	now := time.Unix(1e9, 0)
	for ending, want := range map[string]int{"killed": 1, "farewell": 0, "draining": 0} {
		r := newRoster(time.Minute)
		first, _ := r.seen(now, node{"m@1", memAddr(1)}, meta{Boot: evidence.Boot{1}, Member: "m", Draining: ending == "draining"})
		second, _ := r.seen(now.Add(time.Second), node{"m@2", memAddr(1)}, meta{Boot: evidence.Boot{2}, Member: "m"})
		first.farewell = ending == "farewell"
		if r.wasSilentlyReplaced(first) != (want == 1) || r.wasSilentlyReplaced(second) {
			t.Errorf("%s: the wrong runs are listed", ending)
		}
		r.gone(now, "m@1")
		r.seen(now.Add(time.Minute), node{"m@3", memAddr(1)}, meta{Boot: evidence.Boot{3}, Member: "m"})
		if got := r.crashes(); len(got) != want {
			t.Errorf("%s: %v", ending, got)
		}
	}
}
