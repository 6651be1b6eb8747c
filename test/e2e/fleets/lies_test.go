package fleets

import (
	"fmt"
	"testing"
	"time"

	"fencepost/cluster"
	"fencepost/internal/role"
	"fencepost/soak/fleet"
	"fencepost/soak/rig/poll"
	"fencepost/soak/writer"
	. "fencepost/test/e2e"
)

// A member that lies about roles makes the others careful, until they have looked for themselves. One that lies about timelines stops
// their writes until FORGET.
func fleetLies(t *testing.T, l *fleet.Lab) {
	const clients = 4
	primary, standby := l.Servers[0], l.Servers[1]
	var id, generation uint64
	learnt := func() (bool, error) { // FORGET came before
		row, err := l.Members[0].Shard(t.Context())
		fmt.Sscan(row["system_identifier"], &id)  //nolint:errcheck // 0 is no shard's
		fmt.Sscan(row["generation"], &generation) //nolint:errcheck // likewise
		return id != 0, err
	}
	Must(t, poll.Eventually(learnt))
	w := l.Write("transaction", clients, l.Members[0].Addr)
	defer w.End()
	since := time.Now()
	settled := func() {
		t.Helper()
		Must(t, w.Await(t.Context(), primary.Port, since))
	}
	settled()
	liar := joinFleet(t, l, "liar", nil)
	liar.sees(len(l.Members) + 1)
	seen := func(s *fleet.Server, v role.Verdict, timeline uint32) {
		liar.send(&cluster.Publish{Shard: "main", Observation: role.Observation{Host: role.Host(s.Front), Verdict: v, SystemID: id, Timeline: timeline, Asked: time.Now()}})
	}
	for _, lie := range []struct {
		name string
		tell func()
		says string // in the log of a member
	}{
		{"the standby is writable", func() { seen(standby, role.Writable, 50) }, "doubt"},
		{"the primary is a standby", func() { seen(primary, role.InRecovery, 1) }, ""}, // at most one doubt a second
	} {
		since = time.Now()
		lie.tell()
		last := since
		said := func() (bool, error) {
			if time.Since(last) > time.Second { // as a monitor repeats itself: a word that comes late counts for nothing
				lie.tell()
				last = time.Now()
			}
			return lie.says == "" || len(l.Members[0].Lines(since.Add(-10*time.Millisecond), lie.says)) > 0, nil
		}
		if err := poll.Eventually(said); err != nil {
			t.Errorf("%s: the log does not say %q", lie.name, lie.says)
		}
		told := since
		since = time.Now()
		settled()
		t.Logf("%s: no write for %s", lie.name, w.Gap(told).Round(time.Millisecond))
	}
	for _, s := range []*fleet.Server{standby, primary} {
		liar.send(&cluster.PublishFloorClaim{Shard: "main", Host: role.Host(s.Front), Floor: role.Floor{SystemID: id, Generation: generation, Timeline: 99}, At: time.Now()})
		for _, m := range l.Members {
			ShardShows(t, m, "floor", "99")
			ShardShows(t, m, "hint", "FORGET main")
		}
		_, err := l.Forget(t.Context(), l.Members[0])
		Must(t, err)
		since = time.Now()
		settled()
	}
	w.End()
	onlyAt(t, w, primary)
	liar.leave()
}

// onlyAt checks that writers wrote at one server, and saw no other errors than those of sessions that lies have ended.
func onlyAt(t *testing.T, w *writer.Group, s *fleet.Server) {
	t.Helper()
	for _, a := range w.Acks() {
		if a.Port != s.Port {
			t.Errorf("a write on %d", a.Port)
		}
	}
	for code, n := range w.Codes() {
		if code != "57P01" && code != "08007" {
			t.Errorf("%d errors %s of the clients", n, code)
		}
	}
	t.Logf("errors %v", w.Codes())
}
