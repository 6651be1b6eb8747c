package fleets

import (
	"fmt"
	"testing"

	"fencepost/internal/auth"
	"fencepost/soak/fleet"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestReloadFleetPassesOnEachMembersWarnings(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{Members: 2})
	ordering, other := l.Members[0], l.Members[1]
	uselessWithTrust := try.Get(auth.NewVerifier("secret", ""))
	Must(t, other.Rewrite(File(t, other.File)+fmt.Sprintf("\n[users.shop]\npassword = %q\n", uselessWithTrust)))
	console := Place{Addr: ordering.Addr, Database: "fencepost"}
	out, err := console.Command(t, []string{"PGUSER=" + fleet.Admin}, "psql", "-XAtc", "RELOAD FLEET")
	Must(t, err, out)
	Mentions(t, "the answer", out, fmt.Sprintf("NOTICE:  %s: %s:", other.Name, other.File), "warning: users.shop", "|ok\n")
}
