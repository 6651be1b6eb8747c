package catalogcache

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
	"fencepost/internal/role"
	"fencepost/test/kit/fakecatalog"
)

var start = time.Unix(1_700_000_000, 0)

func at(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }

// with is a catalog of one function.
func with(t *testing.T, body string) *catalog.Catalog {
	t.Helper()
	rows := fakecatalog.Rows{"F|1|0", "N|2200|public", "L|14|sql", "P|16384|f|2200|14", "X|f|16384|7|16384|||" + body, "Z|0"}
	c, _, err := catalog.Fetch(rows, nil, catalog.FetchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newWatch() *Watch { return NewRegistry(10*time.Second, zerolog.Nop()).GetOrCreate("main", "app") }

const host = "db1:5432"

// done ends a read at the time at which it began.
func done(t FetchPermit, c *catalog.Catalog, cost time.Duration, err error) {
	t.Finish(t.began, c, cost, err)
}

func take(t *testing.T, w *Watch, seconds float64) FetchPermit {
	t.Helper()
	ticket, ok := w.TryBeginFetch(at(seconds), Need{Host: host})
	if !ok {
		t.Fatalf("no look is due at %v s", seconds)
	}
	return ticket
}

func is(t *testing.T, w *Watch, seconds float64, want string) {
	t.Helper()
	var got []string
	for i, so := range []bool{w.CurrentCatalog(monotime.FromTime(at(seconds))) != nil, w.IsFetchDue(monotime.FromTime(at(seconds)))} {
		if so {
			got = append(got, []string{"known", "due"}[i])
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("at %v s: %q, want %q", seconds, got, want)
	}
}

func TestLookHoldsForTheInterval(t *testing.T) {
	w, c := newWatch(), with(t, "")
	is(t, w, 0, "due")
	ticket := take(t, w, 0)
	is(t, w, 1, "")
	done(ticket, c, time.Millisecond, nil)
	is(t, w, 8.7, "known")
	is(t, w, 8.8, "known due")
	is(t, w, 10, "due")
	is(t, w.ForStandbys(), 1, "due")
	w.registry.SetInterval(2 * time.Second)
	is(t, w, 1, "known due")
	is(t, w, 2, "due")
	is(t, nil, 0, "")
}

func TestDDLDuringALookOutdatesIt(t *testing.T) {
	w, c := newWatch(), with(t, "")
	done(take(t, w.ForStandbys(), 0), c, 0, nil)
	ticket := take(t, w, 0)
	w.Invalidate()
	is(t, w, 0.1, "")
	is(t, w.ForStandbys(), 0.1, "due")
	done(ticket, c, 0, nil)
	is(t, w, 0.1, "due")
	if w.LatestCatalog() != c {
		t.Error("the next look cannot build on this one")
	}
	done(take(t, w, 0.1), c, 0, nil)
	is(t, w, 0.2, "known")
}

func TestFailedAndAbandonedLooks(t *testing.T) {
	w, c := newWatch(), with(t, "")
	done(take(t, w, 0), nil, 0, errors.New("gone"))
	is(t, w, 0.09, "")
	done(take(t, w, 0.1), nil, 0, errors.New("gone"))
	is(t, w, 0.29, "")
	lost := take(t, w, 0.31)
	is(t, w, 30, "")
	second := take(t, w, 31)
	done(second, c, 0, nil)
	done(lost, with(t, "LISTEN x"), 0, nil)
	if w.LatestCatalog() != c {
		t.Error("an older read has replaced a newer one")
	}
	done(take(t, w, 39.8), nil, 0, errors.New("gone"))
	is(t, w, 40, "known due")
}

// spend makes every look that is due for an hour, and returns the server's share and how long the catalog was not known.
func spend(w *Watch, c *catalog.Catalog, cost time.Duration, ddl bool) (share float64, unknown time.Duration) {
	const step = 100 * time.Millisecond
	var spent time.Duration
	for now := start; now.Before(at(3600)); now = now.Add(step) {
		if ddl {
			w.Invalidate()
		}
		if ticket, ok := w.TryBeginFetch(now, Need{Host: host}); ok {
			done(ticket, c, cost, nil)
			spent += cost
		}
		if w.CurrentCatalog(monotime.FromTime(now)) == nil {
			unknown += step
		}
	}
	return spent.Seconds() / 3600, unknown
}

func TestPace(t *testing.T) {
	c := with(t, "")
	for _, test := range []struct {
		cost, interval time.Duration
	}{{10 * time.Millisecond, 10 * time.Second}, {200 * time.Millisecond, 22 * time.Second}} {
		w := newWatch()
		share, unknown := spend(w, c, test.cost, false)
		if got := w.registry.Statuses(start)[0].Interval; share > 0.0103 || unknown > 0 || got != test.interval {
			t.Errorf("looks of %s: %.4f of a core, not known for %s, interval %s", test.cost, share, unknown, got)
		}
	}
	if share, _ := spend(newWatch(), c, 200*time.Millisecond, true); share < 0.19 || share > 0.21 {
		t.Errorf("after DDL: %.4f of a core", share)
	}
	w := newWatch()
	for range 100 { // a migration
		w.Invalidate()
		done(take(t, w, 0), c, 40*time.Millisecond, nil)
	}
	done(take(t, w, 9), c, 20*time.Second, nil) // a server that stood still
	is(t, w, 18, "known due")
	is(t, w, 19, "due")
}

func TestSuspicionInVainIsPaced(t *testing.T) {
	w, c := newWatch(), with(t, "")
	done(take(t, w, 0), c, 0, nil)
	w.InvalidateOnPossibleDDL(at(1))
	is(t, w, 1, "due")
	const cost = 5 * time.Millisecond
	var spent time.Duration
	for now := at(1); now.Before(at(600)); now = now.Add(10 * time.Millisecond) {
		w.InvalidateOnPossibleDDL(now)
		if ticket, ok := w.TryBeginFetch(now, Need{Host: host}); ok {
			done(ticket, c, cost, nil)
			spent += cost
		}
		if w.CurrentCatalog(monotime.FromTime(now)) == nil {
			t.Fatalf("not known after %s", now.Sub(start))
		}
	}
	if share := spent.Seconds() / 600; share < 0.009 || share > 0.0103 {
		t.Errorf("%.4f of a core", share)
	}
}

func TestLog(t *testing.T) {
	var log bytes.Buffer
	w := NewRegistry(1500*time.Millisecond, zerolog.New(&log)).GetOrCreate("main", "app")
	for i, body := range []string{"SELECT 1", "LISTEN x", "LISTEN y"} {
		done(take(t, w, float64(i)), with(t, body), 0, nil)
	}
	done(take(t, w, 3), nil, 0, errors.New("the connection has ended"))
	done(take(t, w, 20), nil, 0, catalog.ErrFetch)
	done(take(t, w, 30), nil, 0, catalog.ErrFetch)
	want := `{"level":"info","shard":"main","database":"app","count":1,"functions":["public.f"],"message":"functions touch the session"}
{"level":"warn","error":"read the catalog","shard":"main","database":"app","count":1,"message":"catalog cannot be read"}
`
	if log.String() != want {
		t.Errorf("got\n%swant\n%s", &log, want)
	}
}

func TestRegistryForgetsWhatNobodyHas(t *testing.T) {
	r := NewRegistry(time.Second, zerolog.Nop())
	kept := r.GetOrCreate("main", "app")
	for i := range 5000 {
		if r.GetOrCreate("main", fmt.Sprint(i)); i%500 == 0 {
			runtime.GC()
		}
	}
	if len(r.watches) > 2500 || r.GetOrCreate("main", "app") != kept {
		t.Errorf("%d watches, and the one in use is %p, was %p", len(r.watches), r.GetOrCreate("main", "app"), kept)
	}
}

func TestLooksAreForReadsOnceAsked(t *testing.T) {
	w, c := newWatch(), with(t, "")
	ticket := take(t, w, 0)
	if ticket.FetchOptions().ForStandbyReads {
		t.Error("a look is for reads that nobody has asked for")
	}
	w.CurrentWithStandbySafety(monotime.FromTime(at(0)))
	done(ticket, c, 0, nil) // it began before
	is(t, w, 1, "due")
	ticket = take(t, w, 1)
	if !ticket.FetchOptions().ForStandbyReads {
		t.Error("the next look is not a whole one for reads")
	}
	if done(ticket, c, 0, nil); w.CurrentWithStandbySafety(monotime.FromTime(at(2))) != c {
		t.Error("asking again has outdated the catalog")
	}
}

func TestACatalogDoesNotAgeWhileNothingIsWritten(t *testing.T) {
	var quiet WriteFreePeriod
	w := newWatch()
	w.SetWriteFreePeriod(&quiet)
	probe := func(seconds float64, count uint64, change ...func(*role.Observation)) {
		o := role.Observation{Host: host, Asked: at(seconds), Answered: at(seconds + 0.1)}
		o.Ended = count
		for _, apply := range change {
			apply(&o)
		}
		quiet.RecordProbe(o)
	}
	read := func(seconds float64) {
		w.Invalidate()
		done(take(t, w, seconds), with(t, "SELECT 1"), time.Millisecond, nil)
	}

	probe(1, 7)
	read(1.05) // The probe may have been answered after a commit that this read has missed.
	probe(20, 7)
	is(t, w, 20, "due")

	read(21)
	probe(100, 7)
	is(t, w, 104, "known")
	is(t, w.ForStandbys(), 104, "due")
	probe(101, 8)
	probe(109, 8)
	is(t, w, 109, "known due")
	is(t, w, 110, "due")

	read(111)
	probe(200, 8, func(o *role.Observation) { o.Started = at(150) })
	is(t, w, 200, "due")
	read(201)
	probe(300, 8, func(o *role.Observation) { o.Started, o.Host = at(150), "db2:5432" })
	is(t, w, 300, "due")

	probe(301, 9)
	read(302)
	probe(400, 9)
	is(t, w, 400, "known")
	w.Invalidate()
	is(t, w, 400, "due")
}
