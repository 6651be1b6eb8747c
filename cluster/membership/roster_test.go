package membership

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"fencepost/cluster/evidence"
)

var (
	now         = time.Unix(1e9, 0)
	self, other = evidence.Boot{15: 1}, evidence.Boot{15: 2}
	addr        = netip.MustParseAddrPort("10.0.0.1:7946")
)

func missing(r *Roster) int {
	return len(r.MissingMembers(func(b evidence.Boot) bool { return b == self }))
}

func TestMergeInAnyOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var entries []Entry
		for range 8 {
			entries = append(entries, Entry{Boot: evidence.Boot{byte(rnd.IntN(3))}, PresenceChanges: rnd.Uint32N(3), UpdatedAt: now.Add(-time.Duration(rnd.IntN(3)))})
		}
		a, b, between := NewRoster(now, self), NewRoster(now, self), NewRoster(now, self)
		a.Merge(now, Snapshot{Entries: entries})
		between.Merge(now, Snapshot{Entries: entries[3:]})
		b.Merge(now, between.Snapshot())
		b.Merge(now, Snapshot{Entries: entries[:5]})
		if !slices.Equal(a.Snapshot().Entries, b.Snapshot().Entries) {
			t.Fatalf("%v differs from %v", a.Snapshot(), b.Snapshot())
		}
	}
}

func TestOnlyALaterAnswerUndoesAGoodbye(t *testing.T) {
	r := NewRoster(now, self)
	r.RecordAlive(now, other, "b", addr, NoLivenessLocks)
	r.RecordDeparture(now, other)
	r.RecordDirectAnswer(now.Add(time.Second), other)
	r.RecordAlive(now.Add(time.Minute), other, "b", addr, NoLivenessLocks)
	if missing(r) != 0 {
		t.Error("old news has brought it back")
	}
	r.RecordDirectAnswer(now.Add(time.Minute), other)
	if missing(r) != 1 {
		t.Error("it answers, and still counts as having left")
	}
}

func TestAnAddressReplacesARunAndANameDoesNot(t *testing.T) {
	for earlier, want := range map[netip.AddrPort]int{addr: 0, netip.MustParseAddrPort("10.0.0.2:7946"): 1} {
		r := NewRoster(now, self)
		r.RecordAlive(now, self, "a", addr, NoLivenessLocks)
		r.Merge(now, Snapshot{Entries: []Entry{{Boot: other, Name: "a", Addr: earlier, UpdatedAt: now}}})
		if got := missing(r); got != want {
			t.Errorf("after a run at %s, %d are missing", earlier, got)
		}
	}
}

func TestDeparturesCrowdNoMissingMemberOut(t *testing.T) {
	r := NewRoster(now, self)
	r.RecordAlive(now.Add(-time.Minute), other, "b", addr, NoLivenessLocks)
	for i := range 2 * MaxDepartedEntries {
		r.Merge(now, Snapshot{Entries: []Entry{{Boot: evidence.Boot{byte(i), byte(i >> 8)}, PresenceChanges: 1, UpdatedAt: now}}})
	}
	if got := len(r.Snapshot().Entries); got != MaxDepartedEntries+1 || missing(r) != 1 {
		t.Errorf("%d entries, %d missing", got, missing(r))
	}
}
