package cluster

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"fencepost/cluster/evidence"
	"fencepost/cluster/roll"
	"fencepost/cluster/standing"
)

var annexTime = time.Unix(1e9, 0)

// fuzzAnnex checks that whatever is accepted survives the way to another member, and gives it to merge.
func fuzzAnnex(f *testing.F, seed annex, merge func(*testing.T, annex)) {
	encoded := seed.encode(annexTime)
	later := appendRecord(bytes.Clone(encoded), 99, make([]byte, 600))
	if got, err := decodeAnnex(later, annexTime); err != nil || !reflect.DeepEqual(got, seed) {
		f.Fatalf("beside a record of a later version: %+v, %v", got, err)
	}
	if _, err := decodeAnnex(encoded[:len(encoded)-1], annexTime); err == nil {
		f.Fatal("an annex that is cut off was accepted")
	}
	f.Add(encoded)
	f.Add(later)
	f.Fuzz(func(t *testing.T, b []byte) {
		message := evidence.AppendAnnex(evidence.Header(), b)
		skipped := evidence.Decode(message, annexTime, func(r evidence.Record) { t.Errorf("taken for evidence: %v", r) })
		if skipped > 0 || !bytes.Equal(evidence.Annex(message), b) {
			t.Fatal("the annex was damaged inside a message")
		}
		a, err := decodeAnnex(b, annexTime)
		if err != nil {
			return
		}
		if again, err := decodeAnnex(a.encode(annexTime), annexTime); err != nil || !reflect.DeepEqual(a, again) {
			t.Fatalf("%+v became %+v: %v", a, again, err)
		}
		merge(t, a)
	})
}

func FuzzRoll(f *testing.F) {
	self := evidence.Boot{1}
	entries := []roll.Entry{{Boot: self, Name: "a", Addr: memAddr(1), Changes: 1, At: annexTime, Marking: roll.Marked}, {Boot: evidence.Boot{2}, Name: "b", At: annexTime.Add(-time.Minute)}}
	fuzzAnnex(f, annex{roll: roll.Copy{IsLearnt: true, Entries: entries}}, func(t *testing.T, a annex) {
		r := roll.New(annexTime, self)
		r.Seen(annexTime, self, "a", memAddr(1), roll.Unmarked)
		r.Merge(annexTime, a.roll)
		if e, ok := r.Get(self); !ok || e.HasLeft() {
			t.Errorf("a running member was struck off its own roll: %+v", e)
		}
	})
}

func FuzzOrders(f *testing.F) {
	orders := []standing.Order{{ID: "p", Target: "app", At: annexTime}, {ID: "q", Stage: standing.Ended, EndedBy: "r", At: annexTime},
		{ID: "s", Kind: standing.Switchover, Target: "main", From: "10.0.0.1:5432", At: annexTime}}
	fuzzAnnex(f, annex{orders: orders}, func(t *testing.T, a annex) {
		var b standing.Book
		b.Merge(annexTime, a.orders)
		for _, o := range b.All() {
			b.Resume(annexTime, o.Target, "resume")
		}
		later := annexTime.Add(standing.Lease)
		if left := append(b.Binding(later, standing.Pause), b.Binding(later, standing.Switchover)...); len(left) > 0 {
			t.Errorf("orders that nothing ends: %+v", left)
		}
	})
}
