package catalogcache

import (
	"testing"
	"time"

	"fencepost/internal/monotime"
)

func needOf(host string, seconds float64) Need {
	return Need{Host: host, Since: monotime.FromTime(at(seconds))}
}

func meets(w *Watch, need Need) bool { return w.CatalogFor(need) != nil }

func TestOnlyACheckOnItsOwnServerMeetsANeed(t *testing.T) {
	const otherHost = "db2:5432"
	w, first := newWatch(), with(t, "SELECT 1")
	done(take(t, w, 1), first, 0, nil)
	if !meets(w, needOf(host, 1)) || meets(w, needOf(host, 2)) || meets(w, needOf(otherHost, 1)) {
		t.Fatal("the first read meets the wrong needs")
	}

	w.CountAvoidableInspection()
	ticket, isDue := w.TryBeginFetch(at(3), needOf(otherHost, 1))
	if !isDue {
		t.Fatal("no check is due for the other host")
	}
	done(ticket, first, 0, nil)
	if !meets(w, needOf(host, 1)) || meets(w, needOf(host, 2)) || !meets(w, needOf(otherHost, 3)) {
		t.Error("an equal catalog from the other host meets the wrong needs")
	}

	w.CountAvoidableInspection()
	ticket, _ = w.TryBeginFetch(at(5), needOf(otherHost, 4))
	done(ticket, with(t, "SELECT 2"), 0, nil)
	if meets(w, needOf(host, 1)) {
		t.Error("a catalog that only the other host has meets the need")
	}
	if w.Invalidate(); meets(w, Need{}) {
		t.Error("a catalog meets a need after DDL")
	}
}

func TestSlowCheckWaitsUntilItPays(t *testing.T) {
	w := newWatch()
	done(take(t, w, 0), with(t, "SELECT 1"), checksPerFullFetch*40*time.Millisecond, nil)
	inspections := 0
	for ; inspections < 100 && !w.IsFetchDueFor(monotime.FromTime(at(2)), needOf(host, 1)); inspections++ {
		w.CountAvoidableInspection()
	}
	if inspections != 19 {
		t.Errorf("a check of 40 ms is due after %d inspections, want 19", inspections)
	}
}
