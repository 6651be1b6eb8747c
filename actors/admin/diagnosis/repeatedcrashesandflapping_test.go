package diagnosis

import (
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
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
		s := &introspect.Snapshot{At: time.Now(), Fleet: &cluster.Description{}}
		for _, ago := range c.secondsAgo {
			at := s.At.Add(-time.Duration(ago) * time.Second)
			s.Fleet.Crashes = append(s.Fleet.Crashes, cluster.MemberCrash{Member: "m", Restarted: at})
			s.Delays = append(s.Delays, standstill.SchedulingDelay{At: at, Length: 4 * time.Second})
		}
		crashes, stalls := foundBy(s, "crashes"), foundBy(s, "stalls")
		if len(crashes) != c.crashes || len(stalls) != c.stalls {
			t.Errorf("%+v: got %d and %d", c, len(crashes), len(stalls))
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
	for stoodStill, want := range map[bool]string{true: "keeps stalling", false: "no primary"} {
		s := &introspect.Snapshot{At: time.Now(), Shards: make([]introspect.ShardStatus, 1)}
		s.Delays = []standstill.SchedulingDelay{{At: s.At, Length: 8 * time.Second}, {At: s.At, Length: 8 * time.Second}}
		s.Shards[0].Name = "main"
		s.Shards[0].Row = &shard.Row{Name: "main"}
		s.Shards[0].Row.View.StoodStill = stoodStill
		has(t, Diagnose(s).Headline(), want)
	}
}
