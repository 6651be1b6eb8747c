package diagnosis

import (
	"testing"
	"time"

	"fencepost/actors/admin/survey"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/internal/standstill"
)

func TestOnlyRepeatedCrashesAndStallsAreFindings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		secondsAgo      []int
		crashes, stalls int
	}{{[]int{1}, 0, 0}, {[]int{200, 1}, 0, 0}, {[]int{12, 1}, 1, 1}, {[]int{50, 40}, 1, 0}, {[]int{600, 300, 1}, 1, 0}} {
		s := &survey.Survey{At: time.Now(), Fleet: &cluster.Description{}}
		for _, ago := range c.secondsAgo {
			at := s.At.Add(-time.Duration(ago) * time.Second)
			s.Fleet.Crashes = append(s.Fleet.Crashes, cluster.Crash{Member: "m", Restarted: at})
			s.Delays = append(s.Delays, standstill.Delay{At: at, Length: 4 * time.Second})
		}
		var crashes, stalls findings
		crashes.checkCrashes(s.Fleet, s.At)
		stalls.checkStalls(s)
		if len(crashes) != c.crashes || len(stalls) != c.stalls {
			t.Errorf("%+v: got %d and %d", c, len(crashes), len(stalls))
		}
	}
}

func TestSlowPathIsBlamedUnlessAllMembersHaveIt(t *testing.T) {
	t.Parallel()
	h := &shard.HostRow{Pace: shard.Pace{SlowProbes: 9, SlowSince: time.Now()}}
	h.Elected = true
	h.Last.Asked = time.Now().Add(time.Minute)
	var alone, shared findings
	alone.checkSlowPath("main", h, &survey.Survey{}, []member{{}})
	has(t, alone[0].Steps[0], "network between this machine")
	shared.checkSlowPath("main", h, &survey.Survey{}, []member{{found: alone}})
	has(t, shared[0].Steps[0], "Check the load of")
}

func TestLongReportIsNoLostAnswer(t *testing.T) {
	t.Parallel()
	for want, isServerIdle := range []bool{false, true} {
		h := survey.Holder{ServerAwaitsUs: isServerIdle}
		h.Silence = time.Minute
		var found findings
		found.checkLostAnswers("main", &shard.HostRow{}, &survey.Survey{Holders: []survey.Holder{h}})
		if len(found) != want {
			t.Errorf("server idle: %v; %d findings", isServerIdle, len(found))
		}
	}
}

func TestRetransmissionsCountOnlyWhileTheServerAnswers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isRetransmitting bool
		lastAnswer       time.Duration
		symptom          Urgency
		want             int
	}{
		"packet loss": {true, time.Second, ClientsWait, 1},
		"busy server": {false, time.Second, ClientsWait, 0},
		"dead server": {true, 4 * time.Second, ClientsWait, 0},
		"no queue":    {true, time.Second, Planned, 1},
	} {
		var holder survey.Holder
		holder.InState = 3 * time.Second
		holder.IsRetransmitting = c.isRetransmitting
		var host shard.HostRow
		host.Elected = true
		host.Late = true
		host.Age = c.lastAnswer
		found := findings{{Shard: "main", Urgency: c.symptom}}
		found.checkPacketLoss("main", &host, &survey.Survey{Holders: []survey.Holder{holder, holder}})
		if got := len(found) - 1; got != c.want {
			t.Errorf("%s: %d new findings", name, got)
		}
	}
}

func TestMemberThatKeepsFallingSilentHasOneHeadline(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(1, 3, nil)
	s.Fleet.Members[1].Absences = 1
	has(t, headlinesOf(s), "!m02")
	s.Fleet.Members[1].Absences = 2
	for _, state := range []cluster.State{cluster.Alive, cluster.Dead} {
		s.Fleet.Members[1].State = state
		has(t, headlinesOf(s), "keeps losing contact with m02", "!no answer")
	}
}

func TestStallComesBeforeTheOutageThatItCauses(t *testing.T) {
	t.Parallel()
	for why, want := range map[string]string{"this process was stalled for 8s": "keeps stalling", "it refuses connections": "no primary"} {
		s := &survey.Survey{At: time.Now(), Shards: make([]survey.Shard, 1)}
		s.Delays = []standstill.Delay{{At: s.At, Length: 8 * time.Second}, {At: s.At, Length: 8 * time.Second}}
		s.Shards[0].Name = "main"
		s.Shards[0].Row = &shard.Row{Name: "main"}
		s.Shards[0].Row.View.Why = why
		has(t, Diagnose(s).Headline(), want)
	}
}
