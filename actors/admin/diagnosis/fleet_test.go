package diagnosis

import (
	"testing"

	"fencepost/cluster"
)

func TestFleetBelowItsSizeIsANotice(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(1, 3, nil)
	s.Fleet.Size = 3
	has(t, Diagnose(s).Headline(), "healthy")
	s.Fleet.Alive = 1
	s.Fleet.Members[1].State = cluster.Left
	s.Fleet.Members[2].State = cluster.Left
	has(t, headlinesOf(s), "notice: The fleet has 1 of 3 members", "!warning", "!critical")
	has(t, Diagnose(s).Findings[0].Facts[0], "m02 and m03")
	s.Fleet.Members = s.Fleet.Members[:1] // The roll forgets them after an hour.
	has(t, headlinesOf(s), "notice: The fleet has 1 of 3 members")
	s.Fleet.Size = 1
	has(t, Diagnose(s).Headline(), "healthy")
}
