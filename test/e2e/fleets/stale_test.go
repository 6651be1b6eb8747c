package fleets

import (
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

// outdate cuts a standby off, and returns when the first commits that it lacks are old.
func outdate(t *testing.T, l *fleet.Lab, standby *fleet.Server) {
	t.Helper()
	Must(t, standby.Configure(map[string]string{"primary_conninfo": ""}))
	Must(t, poll.Eventually(func() (ended bool, err error) {
		err = standby.QueryRow(t.Context(), "SELECT NOT EXISTS (SELECT FROM pg_stat_wal_receiver)", &ended)
		return ended, err
	}))
	writers := l.WriteAll(1)
	defer writers.End()
	Must(t, writers.Await(t.Context(), l.Servers[0].Port, time.Now()))
	began := time.Now()
	Await(t, "the missing commits are old", func() bool { return time.Since(began) > 4*time.Second })
}

// One member is cut off from the primary when a stale standby is promoted. It has a second to hear that the other one holds the writes.
func TestTimedStaleCopyAtAMemberThatIsCutOff(t *testing.T) {
	l := StartFleet(t, fleet.Config{Members: 2, Follows: true, Lines: LoginWait})
	primary, copied, cutOff := l.Servers[0], l.Servers[1], l.Members[0]
	outdate(t, l, copied)
	Must(t, l.Net.Cut(cutOff.Name, l.ServerName(primary)))
	ShardShows(t, cutOff, "doubt", "it")
	began := time.Now()
	Await(t, "the other member has reported its primary again", func() bool { return time.Since(began) > 3500*time.Millisecond })
	Promoted(t, copied.Node)
	for _, m := range l.Members {
		ShardShows(t, m, "hint", "without recent commits")
	}
}

// A standby that was cut off is promoted beside the primary, which then stops. A member that restarts without a state file learns from
// the other one that the copy must wait, even if it is of the last release. Its FORGET then keeps the primary for both.
func TestStaleCopyWaitsAtEveryMember(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	for name, programs := range map[string][]string{"today": nil, "released": {released}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			l := StartFleet(t, fleet.Config{Members: 2, Follows: true, Programs: programs, Lines: LoginWait,
				Change: Sharded(product.Section{"state_file": ""})})
			primary, copied, restarted := l.Servers[0], l.Servers[1], l.Members[0]
			allShow := func(column, part string) {
				t.Helper()
				for _, m := range l.Members {
					ShardShows(t, m, column, part)
				}
			}
			outdate(t, l, copied)
			Promoted(t, copied.Node)
			allShow("hint", "without recent commits")

			Must(t, primary.Stop(ctx, pgcluster.Fast))
			ShardShows(t, l.Members[1], "hint", "Bring that server back")
			Must(t, restarted.Stop())
			Must(t, restarted.Start(ctx))
			allShow("hint", "without recent commits")

			Must(t, primary.Start(ctx))
			ShardShows(t, l.Members[1], "hint", "FORGET main")
			_, err := restarted.Console(ctx, "FORGET main")
			Must(t, err)
			allShow("elected", primary.Front)
		})
	}
}
