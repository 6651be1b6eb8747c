package catalogcache

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"fencepost/internal/monotime"

	"github.com/rs/zerolog"
)

// A thousand databases with a statement every four seconds use up the calm rate. A busy database on that server is read all the same.
func TestDatabasesShareTheBudgetOfTheirServer(t *testing.T) {
	const cost, step, seconds = 20 * time.Millisecond, 4 * time.Millisecond, 600
	var log bytes.Buffer
	r, c := NewRegistry(10*time.Second, zerolog.New(&log)), with(t, "")
	var light []*Watch
	for i := range 1000 {
		light = append(light, r.GetOrCreate("main", fmt.Sprint(i)))
	}
	var spent time.Duration
	transaction := func(w *Watch, now time.Time) (wasInspected bool) {
		wasInspected = w.CurrentCatalog(monotime.FromTime(now)) == nil
		if ticket, ok := w.TryBeginFetch(now, Need{Host: host}); ok {
			ticket.Finish(now, c, cost, nil)
			if w.fetchCount > 1 {
				spent += cost
			}
		}
		if wasInspected {
			w.CountAvoidableInspection()
		}
		return wasInspected
	}
	busy, all, inspected := r.GetOrCreate("main", "busy"), 0, 0
	for now := start; now.Before(at(seconds)); now = now.Add(step) {
		all++
		transaction(light[all%len(light)], now)
		if transaction(busy, now) {
			inspected++
		}
	}
	// The renewals are charged twice their cost, so they get half of the calm rate.
	if share := spent.Seconds() / seconds; share < 0.0075 || share > 0.0125 || inspected > all/30 {
		t.Errorf("%.4f of a core; %d of the busy database's %d transactions were inspected", share, inspected, all)
	}
	if n := strings.Count(log.String(), "catalog budget is used up"); n != 1 {
		t.Errorf("the log says it %d times", n)
	}
}

// On a server that is short of CPU, most reads wait for a processor for many times as long as they work.
func TestWaitsOfABusyServerUseNoBudget(t *testing.T) {
	took := []time.Duration{3 * time.Millisecond, 180 * time.Millisecond, 30 * time.Millisecond, 90 * time.Millisecond}
	var log bytes.Buffer
	r, c := NewRegistry(10*time.Second, zerolog.New(&log)), with(t, "")
	var watches []*Watch
	for i := range 20 {
		watches = append(watches, r.GetOrCreate("main", fmt.Sprint(i)))
	}
	for now := start; now.Before(at(600)); now = now.Add(100 * time.Millisecond) {
		for _, w := range watches {
			if ticket, ok := w.TryBeginFetch(now, Need{Host: host}); ok {
				done(ticket, c, took[w.fetchCount%uint64(len(took))], nil)
			}
			if w.CurrentCatalog(monotime.FromTime(now)) == nil || w.effectiveInterval() != 10*time.Second {
				t.Fatalf("after %s a catalog has expired, or has the interval %s", now.Sub(start), w.effectiveInterval())
			}
		}
	}
	if log.Len() > 0 {
		t.Error(&log)
	}
}

// Each of these databases has a statement every six seconds, which costs less without a catalog than the checks do.
func TestTooManyQuietDatabasesGetFewChecks(t *testing.T) {
	const cost, seconds = 3 * time.Millisecond, 1200
	r, c := NewRegistry(10*time.Second, zerolog.Nop()), with(t, "")
	var watches []*Watch
	for i := range 200 {
		watches = append(watches, r.GetOrCreate("main", fmt.Sprint(i)))
	}
	random := rand.New(rand.NewPCG(1, 1))
	var spent time.Duration
	for now := start; now.Before(at(seconds)); now = now.Add(30 * time.Millisecond) {
		if ticket, ok := watches[random.IntN(len(watches))].TryBeginFetch(now, Need{Host: host}); ok {
			done(ticket, c, cost, nil)
			spent += cost
		}
	}
	if share := spent.Seconds() / seconds; share > 0.0025 {
		t.Errorf("%.4f of a core", share)
	}
}

// Each burst finds its catalog expired. The pool asks for one more read after it.
func TestTwentyDatabasesWithABurstEachMinuteStayWithinTheBudget(t *testing.T) {
	const cost = 3 * time.Millisecond
	r, c := NewRegistry(10*time.Second, zerolog.Nop()), with(t, "")
	var watches []*Watch
	for i := range 20 {
		watches = append(watches, r.GetOrCreate("main", fmt.Sprint(i)))
		done(take(t, watches[i], float64(3*i-60)), c, cost, nil)
	}
	for burst := range 2000 {
		w, began := watches[burst%len(watches)], float64(3*burst)
		w.TryBeginFetch(at(began), Need{Host: host}) // The first transaction after a pause causes no read.
		done(take(t, w, began+0.1), c, cost, nil)
		done(take(t, w, began+9), c, cost, nil)
	}
}

func TestMigrationIsNotTakenForACheck(t *testing.T) {
	w, small, large := newWatch(), with(t, ""), with(t, "SELECT 1")
	done(take(t, w, 0), small, 10*time.Millisecond, nil)
	done(take(t, w, 9), small, time.Millisecond, nil)
	w.Invalidate()
	done(take(t, w, 10), large, time.Second, nil)
	if take(t, w, 19).IsShortCheck || w.lastFetchTime != time.Second {
		t.Errorf("the next check may hold up a client, or the console says %s", w.lastFetchTime)
	}
}

func TestSlowReadsThatFindChangesLengthenTheInterval(t *testing.T) {
	w := newWatch()
	for i := range 1 + keptFetchTimes {
		done(take(t, w, float64(9*i)), with(t, fmt.Sprint("SELECT ", i)), time.Second, nil)
	}
	if got := w.effectiveInterval(); got != 110*time.Second {
		t.Errorf("the interval is %s", got)
	}
}

func TestFirstCheckOfASmallDatabaseIsShort(t *testing.T) {
	w := newWatch()
	done(take(t, w, 0), with(t, ""), 80*time.Millisecond, nil)
	if !take(t, w, 9).IsShortCheck {
		t.Error("it logs in")
	}
}

func TestOnlyAQuickReadWithoutDDLIsAShortCheck(t *testing.T) {
	w, c := newWatch(), with(t, "")
	for i, step := range []struct {
		followsDDL, isShort bool
		took                time.Duration
	}{{took: time.Second}, {took: time.Millisecond}, {isShort: true}, {followsDDL: true}} {
		if step.followsDDL {
			w.Invalidate()
		}
		ticket := take(t, w, float64(9*i))
		if ticket.IsShortCheck != step.isShort {
			t.Errorf("read %d: IsShortCheck is %v", i, ticket.IsShortCheck)
		}
		done(ticket, c, step.took, nil)
	}
}

func TestSeldomUsedDatabaseIsSeldomRead(t *testing.T) {
	w, c := newWatch(), with(t, "")
	for i := range 100 {
		if ticket, ok := w.TryBeginFetch(at(float64(11*i)), Need{Host: host}); ok {
			done(ticket, c, 0, nil)
		}
	}
	if w.fetchCount != 10 {
		t.Errorf("%d reads", w.fetchCount)
	}
	take(t, w, 11*99+0.5) // a second transaction
}

func TestIdleCatalogsMakeRoom(t *testing.T) {
	r, c := NewRegistry(10*time.Second, zerolog.Nop()), with(t, "")
	r.SetMaxBytes(c.MemoryBytes())
	first, early, late := r.GetOrCreate("main", "first"), r.GetOrCreate("main", "early"), r.GetOrCreate("main", "late")
	done(take(t, first, 0), c, 0, nil)
	done(take(t, early, 1), c, 0, nil)
	is(t, first, 2, "known")
	is(t, early, 1000, "")
	done(take(t, late, 100), c, 0, nil)
	is(t, late, 101, "known")
	if first.LatestCatalog() != nil || early.LatestCatalog() != nil {
		t.Error("there are more catalogs than fit")
	}
}
