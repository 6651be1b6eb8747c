package fleets

import (
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

// missed waits until members know that one is not there.
func missed(t *testing.T, lost *fleet.Member, members ...*fleet.Member) {
	t.Helper()
	for _, m := range members {
		Await(t, m.Name+" misses "+lost.Name, func() bool {
			rows, err := m.Fleet(t.Context())
			Must(t, err)
			return slices.ContainsFunc(rows, func(r map[string]string) bool { return r["member"] == lost.Name && r["state"] == "dead" })
		})
	}
}

// The old primary is cut off, or frozen, so that one member alone reaches it, while the others have seen its successor: the
// fleet's word stops the writes there. Without a fleet they go on: the run sees it.
func TestTimedFleetSplitBrain(t *testing.T) {
	for name, c := range map[string]struct {
		split fleet.Split
		alone bool
	}{"cut off": {}, "frozen": {split: fleet.Split{Freeze: true}}, "control": {alone: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := StartFleet(t, fleet.Config{Alone: c.alone, Follows: true, Lines: []string{`query_wait_timeout = "1s"`}})
			r, err := l.SplitBrain(t.Context(), c.split)
			Must(t, err)
			t.Log(r)
			switch {
			case r.Before == 0:
				t.Error("nothing was written before")
			case c.alone && r.Later500 == 0:
				t.Error("the control was not caught: no write was acknowledged by the old primary")
			case c.alone:
				return
			}
			AtMost(t, "the old primary's last write", r.Last, 2*time.Second) // of three; aimed at are 500 ms
			t.Logf("the member says: %s\nand shows: %s", r.Says, r.Shows)
			for _, part := range []string{"57P03", "member m", "on timeline 2", "Another member sees", "FORGET main"} {
				if !strings.Contains(r.Says, part) {
					t.Errorf("the member's error does not say %q", part)
				}
			}
			for _, part := range []string{"elected:NULL", "floor:2", "below the shard's floor, 2"} {
				if !strings.Contains(r.Shows, part) {
					t.Errorf("the member's console does not show %q", part)
				}
			}
		})
	}
}
