package supervisor

import "testing"

func TestOnlyAMemberNeedsRoomWithoutLogouts(t *testing.T) {
	for _, isInFleet := range []bool{false, true} {
		c := collector{isInFleet: isInFleet}
		if got := c.needsRoom(0); got != isInFleet {
			t.Errorf("in a fleet: %t; needs room: %t", isInFleet, got)
		}
	}
}

// Room for the garbage of logins is a few megabytes, however large the heap is.
func TestChurnRoom(t *testing.T) {
	if p := churnPercent(2 << 20); p <= calmPercent {
		t.Errorf("a small heap gets %d %%", p)
	}
	for live := uint64(1 << 20); live < 1<<32; live += live / 8 {
		if p := churnPercent(live); p < calmPercent || p > calmPercent && live*uint64(p)/100 > churnRoom {
			t.Errorf("%d bytes get %d %%", live, p)
		}
	}
}
