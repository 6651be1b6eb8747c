package supervisor

import "testing"

func TestOnlyAMemberNeedsRoomWithoutLogouts(t *testing.T) {
	for _, isInFleet := range []bool{false, true} {
		c := gcTuner{isInFleet: isInFleet}
		if got := c.needsHeadroom(0); got != isInFleet {
			t.Errorf("in a fleet: %t; needs room: %t", isInFleet, got)
		}
	}
}

// Room for the garbage of logins is a few megabytes, however large the heap is.
func TestChurnRoom(t *testing.T) {
	if p := gcPercentForChurn(2 << 20); p <= baseGCPercent {
		t.Errorf("a small heap gets %d %%", p)
	}
	for live := uint64(1 << 20); live < 1<<32; live += live / 8 {
		if p := gcPercentForChurn(live); p < baseGCPercent || p > baseGCPercent && live*uint64(p)/100 > churnHeadroomBytes {
			t.Errorf("%d bytes get %d %%", live, p)
		}
	}
}
