package roll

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

func missing(r *Roll) int { return len(r.Missing(func(b evidence.Boot) bool { return b == self })) }

func TestMergeInAnyOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var entries []Entry
		for range 8 {
			entries = append(entries, Entry{Boot: evidence.Boot{byte(rnd.IntN(3))}, Changes: rnd.Uint32N(3), At: now.Add(-time.Duration(rnd.IntN(3)))})
		}
		a, b, between := New(now, self), New(now, self), New(now, self)
		a.Merge(now, Copy{Entries: entries})
		between.Merge(now, Copy{Entries: entries[3:]})
		b.Merge(now, between.Copy())
		b.Merge(now, Copy{Entries: entries[:5]})
		if !slices.Equal(a.Copy().Entries, b.Copy().Entries) {
			t.Fatalf("%v differs from %v", a.Copy(), b.Copy())
		}
	}
}

func TestOnlyALaterAnswerUndoesAGoodbye(t *testing.T) {
	r := New(now, self)
	r.Seen(now, other, "b", addr, Unmarked)
	r.Leave(now, other)
	r.Answered(now.Add(time.Second), other)
	r.Seen(now.Add(time.Minute), other, "b", addr, Unmarked)
	if missing(r) != 0 {
		t.Error("old news has brought it back")
	}
	r.Answered(now.Add(time.Minute), other)
	if missing(r) != 1 {
		t.Error("it answers, and still counts as having left")
	}
}

func TestAnAddressReplacesARunAndANameDoesNot(t *testing.T) {
	for earlier, want := range map[netip.AddrPort]int{addr: 0, netip.MustParseAddrPort("10.0.0.2:7946"): 1} {
		r := New(now, self)
		r.Seen(now, self, "a", addr, Unmarked)
		r.Merge(now, Copy{Entries: []Entry{{Boot: other, Name: "a", Addr: earlier, At: now}}})
		if got := missing(r); got != want {
			t.Errorf("after a run at %s, %d are missing", earlier, got)
		}
	}
}

func TestDeparturesCrowdNoMissingMemberOut(t *testing.T) {
	r := New(now, self)
	r.Seen(now.Add(-time.Minute), other, "b", addr, Unmarked)
	for i := range 2 * MaxLeft {
		r.Merge(now, Copy{Entries: []Entry{{Boot: evidence.Boot{byte(i), byte(i >> 8)}, Changes: 1, At: now}}})
	}
	if got := len(r.Copy().Entries); got != MaxLeft+1 || missing(r) != 1 {
		t.Errorf("%d entries, %d missing", got, missing(r))
	}
}
