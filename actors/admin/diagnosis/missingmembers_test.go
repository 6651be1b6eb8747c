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

func TestOnlyAMembersOwnObstacleExplainsItsAbsence(t *testing.T) {
	t.Parallel()
	const address = "10.0.0.3:7946"
	for name, c := range map[string]struct {
		obstacles []cluster.JoinFailure
		want      string
	}{
		"another fleet":                {[]cluster.JoinFailure{{Cause: cluster.CauseFleetNameMismatch, Peer: "10.9.9.9"}}, "no answer from m03"},
		"another fleet on its machine": {[]cluster.JoinFailure{{Cause: cluster.CauseFleetNameMismatch, Peer: "10.0.0.3"}}, "no answer from m03"},
		"another process's key":        {[]cluster.JoinFailure{{Cause: cluster.CauseSecretKeyMismatch, Peer: "10.9.9.9:7946"}}, "no answer from m03"},
		"its key":                      {[]cluster.JoinFailure{{Cause: cluster.CauseSecretKeyMismatch, Peer: address}}, "!no answer"},
		"its fleet name":               {[]cluster.JoinFailure{{Cause: cluster.CauseFleetNameMismatch, Peer: "10.0.0.3"}, {Cause: cluster.CauseNotAMember, Peer: address}}, "!no answer"},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSeenBy(1, 3, nil)
			s.Fleet.Alive = 2
			s.Fleet.Members[2].State = cluster.Dead
			s.Fleet.Members[2].Address = address
			s.Fleet.Obstacles = c.obstacles
			has(t, headlinesOf(s), "cannot join", c.want)
		})
	}
}

func TestOnlyAnObstacleInJoinExplainsAMemberNeverHeard(t *testing.T) {
	t.Parallel()
	caller := cluster.JoinFailure{Cause: cluster.CauseFleetNameMismatch, Peer: "10.0.0.3"}
	for alive, symptom := range map[int]string{1: "is cut off", 2: "The fleet has 2 of 3 members"} {
		s := fleetSeenBy(1, alive, nil)
		s.Fleet.Size = 3
		s.Fleet.Unknown = 3 - alive
		for _, c := range []struct {
			obstacles []cluster.JoinFailure
			want      string
		}{
			{[]cluster.JoinFailure{caller}, symptom},
			{[]cluster.JoinFailure{{Cause: cluster.CauseSecretKeyMismatch, Peer: "10.0.0.3"}}, symptom},
			{[]cluster.JoinFailure{caller, {Cause: cluster.CauseNotAMember, Peer: "10.0.0.4:7946"}}, symptom},
			{[]cluster.JoinFailure{caller, {Cause: cluster.CauseNotAMember, Peer: "10.0.0.3:7946"}}, "!" + symptom},
			{[]cluster.JoinFailure{{Cause: cluster.CauseSecretKeyMismatch, Peer: "10.0.0.3:7946"}}, "!" + symptom},
		} {
			s.Fleet.Obstacles = c.obstacles
			has(t, headlinesOf(s), "cannot join", c.want)
		}
	}
}
