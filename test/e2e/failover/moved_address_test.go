package failover

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// The one address of the shard is a service's: after a promotion beside the living primary new connections come to the new one,
// while those that are open stay with the old one, the monitor's among them. The newest connection is believed. With a fleet, where it
// may be another member's, that is TestTimedAddressMovesInAFleet.
func TestTimedAddressMoves(t *testing.T) {
	moveAddress(t, func(standby *pgcluster.Node) { Promoted(t, standby) })
}

// A restored snapshot has the primary's timeline, so only its start time tells the two apart.
func TestTimedAddressMovesToAClone(t *testing.T) {
	moveAddress(t, func(standby *pgcluster.Node) {
		Must(t, standby.Stop(t.Context(), pgcluster.Fast))
		Must(t, os.Remove(filepath.Join(standby.DataDir, "standby.signal")))
		Must(t, standby.Start(t.Context()))
	})
}

func moveAddress(t *testing.T, makeWritable func(standby *pgcluster.Node)) {
	c := fleet.Moved.Config()
	c.Members, c.Alone, c.Lines = 1, true, LoginWait
	l := StartFleet(t, c)
	old, next := l.Servers[0], l.Servers[1]
	w := WriteAll(t, l, 4, old)[0]
	makeWritable(next.Node)
	l.Net.(*network.Ports).Lead(l.ServerName(old), next.Addr())
	moved := time.Now()
	fresh := l.Write("session", 2, l.Members[0].Addr) // they need connections of their own
	defer fresh.End()
	Should(t, fresh.Await(t.Context(), next.Port, moved))
	Should(t, w.Await(t.Context(), next.Port, moved))
	fresh.End()
	w.End()
	n, last := Late(w, old, fresh.Acks()[0].Began)
	t.Logf("the old primary acknowledged %d writes that began after a client had come to the new one; errors %v", n, w.Codes())
	AtMost(t, "the start of the last of them", last, 2*time.Second)
}
