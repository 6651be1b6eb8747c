package fleets

import (
	"testing"

	"fencepost/soak/fleet"
	. "fencepost/test/e2e"
)

// A member serves a read-only primary whatever a released member makes of it, also after a restart. A promotion moves them both.
func TestReadOnlyPrimaryInAFleet(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	l := StartFleet(t, fleet.Config{Members: 2, Programs: []string{released}, State: true, Lines: ShortWait})
	today, primary, standby := l.Members[1], l.Servers[0], l.Servers[1]
	Must(t, primary.Configure(map[string]string{"default_transaction_read_only": "on"}))
	ShardShows(t, today, "hint", "clients are still sent to it")

	Must(t, today.Stop())
	Must(t, today.Start(t.Context()))
	ShardShows(t, today, "elected", primary.Front)
	Await(t, "a read on the read-only primary", func() bool {
		c, err := Login(today.Addr, "transaction", "user", fleet.User)
		if err != nil {
			return false
		}
		defer c.Terminate()
		readOnly, err := c.Query("SHOW transaction_read_only")
		return err == nil && readOnly == "on"
	})

	Promoted(t, standby.Node)
	for _, m := range l.Members {
		ShardShows(t, m, "elected", standby.Front)
	}
}
