package diagnosis

import (
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
)

func TestDrainIsCalmUnlessItHasNoEndInSight(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		waited, timeout time.Duration
		want            string
	}{{6 * time.Second, 0, "notice"}, {50 * time.Second, time.Minute, "notice"}, {time.Minute, 0, "warning"}, {time.Minute, time.Hour, "warning"}} {
		s := fleetSeenBy(2, 3, nil)
		s.IsDraining = true
		s.Drain = &introspect.DrainProgress{Since: s.At.Add(-c.waited), Timeout: c.timeout, Clients: 1}
		has(t, headlinesOf(fleetSeenBy(1, 3, map[int]MemberSummary{2: SummarizeForFleet(s)})), c.want+": On m02: The shutdown waits")
	}
}
