package cluster

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"fencepost/cluster/evidence"
	"fencepost/cluster/fleetorders"
	"fencepost/cluster/membership"
)

var annexTime = time.Unix(1e9, 0)

// fuzzAnnex checks that whatever is accepted survives the way to another member, and gives it to merge.
func fuzzAnnex(f *testing.F, seed rosterAndOrders, merge func(*testing.T, rosterAndOrders)) {
	encoded := seed.encode(annexTime)
	later := appendRecord(bytes.Clone(encoded), 99, make([]byte, 600))
	if got, err := decodeRosterAndOrders(later, annexTime); err != nil || !reflect.DeepEqual(got, seed) {
		f.Fatalf("beside a record of a later version: %+v, %v", got, err)
	}
	if _, err := decodeRosterAndOrders(encoded[:len(encoded)-1], annexTime); err == nil {
		f.Fatal("an annex that is cut off was accepted")
	}
	f.Add(encoded)
	f.Add(later)
	f.Fuzz(func(t *testing.T, b []byte) {
		message := evidence.AppendExtraPayload(evidence.Header(), b)
		skipped := evidence.Decode(message, annexTime, func(r evidence.Record) { t.Errorf("taken for evidence: %v", r) })
		if skipped > 0 || !bytes.Equal(evidence.ExtractExtraPayload(message), b) {
			t.Fatal("the annex was damaged inside a message")
		}
		a, err := decodeRosterAndOrders(b, annexTime)
		if err != nil {
			return
		}
		if again, err := decodeRosterAndOrders(a.encode(annexTime), annexTime); err != nil || !reflect.DeepEqual(a, again) {
			t.Fatalf("%+v became %+v: %v", a, again, err)
		}
		merge(t, a)
	})
}

func FuzzRoll(f *testing.F) {
	self := evidence.Boot{1}
	entries := []membership.Entry{{Boot: self, Name: "a", Addr: memAddr(1), PresenceChanges: 1, UpdatedAt: annexTime, LockUse: membership.UsesLivenessLocks}, {Boot: evidence.Boot{2}, Name: "b", UpdatedAt: annexTime.Add(-time.Minute)}}
	fuzzAnnex(f, rosterAndOrders{roster: membership.Snapshot{IsComplete: true, Entries: entries}}, func(t *testing.T, a rosterAndOrders) {
		r := membership.NewRoster(annexTime, self)
		r.RecordAlive(annexTime, self, "a", memAddr(1), membership.NoLivenessLocks)
		r.Merge(annexTime, a.roster)
		if e, ok := r.Get(self); !ok || e.HasLeft() {
			t.Errorf("a running member was struck off its own roll: %+v", e)
		}
	})
}

func FuzzOrders(f *testing.F) {
	orders := []fleetorders.Order{{ID: "p", DatabaseOrShard: "app", UpdatedAt: annexTime}, {ID: "q", Stage: fleetorders.Ended, EndedByResumeID: "r", UpdatedAt: annexTime},
		{ID: "s", Kind: fleetorders.Switchover, DatabaseOrShard: "main", OldPrimary: "10.0.0.1:5432", UpdatedAt: annexTime}}
	fuzzAnnex(f, rosterAndOrders{orders: orders}, func(t *testing.T, a rosterAndOrders) {
		var b fleetorders.Store
		b.Merge(annexTime, a.orders)
		for _, o := range b.All() {
			b.EndPauses(annexTime, o.DatabaseOrShard, "resume")
		}
		later := annexTime.Add(fleetorders.SwitchoverTTL)
		if left := append(b.ActiveOrders(later, fleetorders.Pause), b.ActiveOrders(later, fleetorders.Switchover)...); len(left) > 0 {
			t.Errorf("orders that nothing ends: %+v", left)
		}
	})
}
