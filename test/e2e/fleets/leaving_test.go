package fleets

import (
	"strings"
	"syscall"
	"testing"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

// A member lingers only while its clients have somewhere to go, so a whole fleet stops promptly.
func TestLingerNeedsAReadyMember(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2, Lines: []string{"drain_linger = '1h'"}})
	first, second := l.Members[0], l.Members[1]
	client, err := first.Connect(t.Context(), "transaction")
	Must(t, err)
	other, err := second.Connect(t.Context(), "transaction")
	Must(t, err)

	Must(t, first.Signal(syscall.SIGTERM))
	Await(t, "the first member lingers", func() bool { return strings.Contains(first.Log(), "lingering") })
	_, err = client.Exec(t.Context(), "SELECT 2")
	Must(t, err)

	Must(t, second.Signal(syscall.SIGTERM))
	Await(t, "both members end", func() bool { return !first.Running() && !second.Running() })
	Should(t, client.Close(t.Context()))
	Should(t, other.Close(t.Context()))
}
