package fleets

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	. "fencepost/test/e2e"
)

// The only other member has lost the primary, before the signal or during the linger. So the stopping member serves new clients, and the
// other one keeps sending them there.
func TestLeavingMemberCountsOnNoUnreadyMember(t *testing.T) {
	t.Parallel()
	for name, losesRouteFirst := range map[string]bool{"before the signal": true, "during the linger": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := StartFleet(t, fleet.Config{Members: 2, Lines: []string{"drain_linger = '1h'", "drain_timeout = '1h'"}})
			leaving, cut := l.Members[0], l.Members[1]
			migration := holderAt(t, leaving, "transaction", "SELECT pg_advisory_lock(1)")
			if losesRouteFirst {
				restartWithoutRoute(t, l, cut)
			}
			Must(t, leaving.Signal(syscall.SIGTERM))
			// The member is also ready before it has handled the signal, and then unready until it has asked its neighbour.
			Await(t, "the shutdown begins", func() bool { return strings.Contains(leaving.Log(), "shutting down") })
			if !losesRouteFirst {
				awaitReadiness(t, leaving, false, "its signal")
				restartWithoutRoute(t, l, cut)
			}
			getsNewClients := func() bool {
				return isReady(t, leaving) && !isReady(t, cut) && servedBy(t, urlOf("transaction", cut, leaving)) == leaving.Addr
			}
			Await(t, "the stopping member gets new clients", getsNewClients)
			Same(t, "it goes on getting them", poll.Stays(3*time.Second, getsNewClients), true)

			Must(t, l.Net.HealAll())
			awaitReadiness(t, cut, true, "the repair")
			awaitReadiness(t, leaving, false, "the repair")
			migration.Terminate()
			Await(t, "it ends", func() bool { return !leaving.Running() })
		})
	}
}

func TestLeavingMemberCountsOnAReleasedMember(t *testing.T) {
	t.Parallel()
	old, _ := ReleasedProgram(t)
	l := StartFleet(t, fleet.Config{Members: 2, Programs: []string{old}})
	leaving := l.Members[1]
	_, err := leaving.Console(t.Context(), "SET drain_linger = '1h'; SET drain_timeout = '1h'")
	Must(t, err)
	client := holderAt(t, leaving, "transaction", "SELECT 2")
	Must(t, leaving.Signal(syscall.SIGTERM))
	awaitReadiness(t, leaving, false, "its signal")
	lingers := func() bool {
		_, err := client.Query("SELECT 2")
		return err == nil && !isReady(t, leaving)
	}
	Same(t, "it lingers", poll.Stays(2*time.Second, lingers), true)
	client.Terminate()
}
