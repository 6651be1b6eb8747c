package diagnosis

import (
	"strings"
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/shard"
	"fencepost/actors/shard/story"
	"fencepost/cluster"
	"fencepost/cluster/configdrift"
)

func TestTwoRestartsOfThePrimaryAreRoutine(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(1, 3, nil)
	s.Shards = shardsOf(&shard.Row{})
	sh := &s.Shards[0]
	for _, want := range []int{0, 0, 1} {
		sh.Stories = append(sh.Stories, story.Story{Elected: s.At})
		found := foundBy(s, "repeated outages")
		if len(found) != want {
			t.Errorf("%d restarts: %d findings", len(sh.Stories), len(found))
		}
	}
}

func TestNewEntryBesideAWildcardHasTimeToBeRolledOut(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(1, 2, nil)
	s.Fleet.Differences = configdrift.FindDifferences(s.At, []configdrift.MemberSettings{
		{Name: "m01", Settings: map[string]string{configdrift.DatabaseListKey: "*", "databases.*.dbname": "*"}},
		{Name: "m02", Settings: map[string]string{configdrift.DatabaseListKey: "*\nreports", "databases.*.dbname": "*", "databases.reports.dbname": "shop"}},
	}, nil)
	for _, want := range []Urgency{UrgencyInformational, UrgencyFailoverAtRisk} {
		if got := Diagnose(s).Findings[0].Urgency; got != want {
			t.Errorf("urgency %v, want %v", got, want)
		}
		s.At = s.At.Add(configdrift.RolloutGrace)
	}
}

// The fleet's port opens a moment before the member appears in its own list.
func TestMemberThatDoesNotListItselfYetIsStarting(t *testing.T) {
	t.Parallel()
	s := &introspect.Snapshot{Fleet: &cluster.Description{Open: true, Size: 3}, Shards: make([]introspect.ShardStatus, 1)}
	s.Shards[0].Name = "main"
	s.Shards[0].Row = &shard.Row{Name: "main"}
	has(t, headlinesOf(s), "is starting", "!no primary")
}

func TestStartOfALoneProcessIsOnlyANotice(t *testing.T) {
	t.Parallel()
	s := &introspect.Snapshot{At: time.Now(), Shards: make([]introspect.ShardStatus, 1)}
	s.Shards[0].Name = "main"
	s.Shards[0].Row = &shard.Row{Name: "main", View: shard.View{Since: s.At}}
	has(t, headlinesOf(s), "is starting", "!no primary")
	s.Shards[0].Row.Counts.Elections = 1
	has(t, headlinesOf(s), "no primary", "!is starting")
}

// Without pg_monitor, a standby shows its old timeline for minutes after a failover. Only its next answers show that it follows.
func TestStartingMemberCallsNoStandbyLeftBehind(t *testing.T) {
	t.Parallel()
	for age, want := range map[time.Duration]string{0: "!left behind", startupGracePeriod: "left behind"} {
		s := &introspect.Snapshot{At: time.Now(), Shards: make([]introspect.ShardStatus, 1)}
		s.Fleet = &cluster.Description{Open: true, Alive: 1, Members: []cluster.MemberRow{{Member: "a", Self: true, Since: s.At.Add(-age)}}}
		standby := shard.HostRow{ReadsWhy: "it is on timeline 1"}
		standby.Lag.Astray = standby.ReadsWhy
		row := &shard.Row{Name: "main", Hosts: []shard.HostRow{standby}}
		row.View.Elected = "10.0.0.1:5432"
		s.Shards[0].Name = "main"
		s.Shards[0].Row = row
		has(t, headlinesOf(s), want)
	}
}

func TestNewMemberGivesDNSTime(t *testing.T) {
	t.Parallel()
	const excused, cutOff = "notice: This process is starting, and has not found 2 other members yet", "critical: This Fencepost process, m01, is cut off"
	for name, c := range map[string]struct {
		change func(*introspect.Snapshot)
		want   string
	}{
		"no such name": {func(s *introspect.Snapshot) {
			s.Fleet.Obstacles = []cluster.JoinFailure{{Cause: cluster.CauseUnresolvedName}}
		}, excused},
		"old addresses": {func(*introspect.Snapshot) {}, excused},
		"too long":      {func(s *introspect.Snapshot) { s.At = s.At.Add(5 * time.Second) }, cutOff},
		"no name":       {func(s *introspect.Snapshot) { s.Fleet.JoinsByName = false }, cutOff},
		"other program": {func(s *introspect.Snapshot) {
			s.Fleet.Obstacles = []cluster.JoinFailure{{Cause: cluster.CauseNotAMember}}
		}, cutOff},
		"other key": {func(s *introspect.Snapshot) {
			s.Fleet.Obstacles = []cluster.JoinFailure{{Cause: cluster.CauseSecretKeyMismatch, Peer: "10.0.0.2:7946"}}
		}, "critical: The fleet's secret_key"},
		"lost member": {func(s *introspect.Snapshot) {
			s.Fleet.Members = append(s.Fleet.Members, cluster.MemberRow{State: cluster.Dead})
		}, cutOff},
	} {
		t.Run(name, func(t *testing.T) {
			s := fleetSeenBy(1, 1, nil)
			s.Fleet.Unknown = 2
			s.Fleet.JoinsByName = true
			s.Fleet.Members[0].Since = s.At.Add(-41 * time.Second)
			c.change(s)
			if got := headlinesOf(s); !strings.HasPrefix(got, c.want) {
				t.Error(got)
			}
		})
	}
}
