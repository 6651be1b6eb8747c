package fleetorders

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

var now = time.Unix(1e9, 0)

func TestMergeInAnyOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var orders []Order
		for range 8 {
			orders = append(orders, Order{ID: fmt.Sprint(rnd.IntN(3)), Stage: Stage(rnd.IntN(3)), UpdatedAt: now.Add(-time.Duration(rnd.IntN(3)))})
		}
		var a, b, between Store
		a.Merge(now, orders)
		between.Merge(now, orders[3:])
		b.Merge(now, between.All())
		b.Merge(now, orders[:5])
		if !slices.Equal(a.All(), b.All()) {
			t.Fatalf("%v differs from %v", a.All(), b.All())
		}
	}
}

func TestLateResumeEndsNoLaterPause(t *testing.T) {
	var a, cutOff Store
	a.AddOrRenew(now, Order{ID: "first"})
	cutOff.Merge(now, a.All())
	a.AddOrRenew(now, Order{ID: "second"})
	cutOff.EndPauses(now.Add(time.Minute), "", "resume")
	a.Merge(now, cutOff.All())
	if got := a.ActiveOrders(now, Pause); len(got) != 1 || got[0].ID != "second" {
		t.Error(got)
	}
}

func TestBrokenPauseBindsNoNewcomer(t *testing.T) {
	var resumed, other, newcomer Store
	resumed.AddOrRenew(now, Order{ID: "pause"})
	other.Merge(now, resumed.All())
	resumed.EndLocally(now, "pause")
	resumed.Merge(now, other.All())
	other.Merge(now, resumed.All())
	newcomer.Merge(now, other.All())
	if got := fmt.Sprint(len(resumed.ActiveOrders(now, Pause)), len(other.ActiveOrders(now, Pause)), len(newcomer.ActiveOrders(now, Pause))); got != "0 1 0" {
		t.Error(got)
	}
}

func TestOnlyPastOrdersAreDropped(t *testing.T) {
	var b Store
	b.AddOrRenew(now, Order{ID: "pause"})
	b.AddOrRenew(now, Order{ID: "switchover", Kind: Switchover})
	b.AddOrRenew(now, Order{}) // Other members could not read a book with an order that has no ID.
	for i := range 2 * MaxPastPauses {
		b.EndOrder(now.Add(time.Duration(i)*time.Hour), Pause, fmt.Sprint(i))
	}
	if len(b.All()) != MaxPastPauses+1 || len(b.ActiveOrders(now, Pause)) != 1 {
		t.Errorf("%d orders; binding: %v", len(b.All()), b.ActiveOrders(now, Pause))
	}
}
