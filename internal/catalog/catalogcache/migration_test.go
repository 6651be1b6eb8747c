package catalogcache

import (
	"fmt"
	"testing"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
)

// busyDatabase has a client that asks for each read as soon as it is due. Its time advances in steps of a millisecond.
type busyDatabase struct {
	*Watch
	readTime time.Duration
	// found is the result of the next read.
	found *catalog.Catalog

	now    time.Time
	ticket *FetchPermit
	// beginnings are those of the reads, and unknownFor is the time without a current catalog.
	beginnings []time.Time
	unknownFor time.Duration
}

func newBusyDatabase(t *testing.T, readTime time.Duration) *busyDatabase {
	return &busyDatabase{Watch: newWatch(), readTime: readTime, found: with(t, ""), now: start}
}

func (d *busyDatabase) run(period time.Duration) {
	for end := d.now.Add(period); d.now.Before(end); d.now = d.now.Add(time.Millisecond) {
		if d.ticket != nil && d.now.Sub(d.ticket.began) >= d.readTime {
			d.ticket.Finish(d.now, d.found, d.readTime, nil)
			d.ticket = nil
		}
		if ticket, ok := d.TryBeginFetch(d.now, Need{Host: host}); ok {
			d.ticket = &ticket
			d.beginnings = append(d.beginnings, d.now)
		}
		if d.CurrentCatalog(monotime.FromTime(d.now)) == nil {
			d.unknownFor += time.Millisecond
		}
	}
}

// settle lets the first read end, and leaves it out of the counts.
func (d *busyDatabase) settle() {
	d.run(d.readTime + time.Second)
	d.beginnings = nil
	d.unknownFor = 0
}

// migrate calls step 40 times a second.
func (d *busyDatabase) migrate(period time.Duration, step func(i int)) {
	const gap = 25 * time.Millisecond
	for i := range int(period / gap) {
		step(i)
		d.run(gap)
	}
}

func TestLongMigrationCausesFewReads(t *testing.T) {
	for name, step := range map[string]func(d *busyDatabase, i int){
		"DDL that adds nothing": func(d *busyDatabase, _ int) { d.Invalidate() },
		"DDL that adds code": func(d *busyDatabase, i int) {
			d.found = with(t, fmt.Sprint("SELECT ", i))
			d.Invalidate()
		},
		"a function that adds code": func(d *busyDatabase, i int) {
			d.found = with(t, fmt.Sprint("SELECT ", i))
			d.InvalidateOnPossibleDDL(d.now)
		},
		"DDL after one call of a function with DDL": func(d *busyDatabase, i int) {
			if i == 0 {
				d.InvalidateOnPossibleDDL(d.now)
			}
			d.Invalidate()
		},
	} {
		d := newBusyDatabase(t, 100*time.Millisecond)
		d.settle()
		d.migrate(15*time.Second, func(i int) { step(d, i) })
		if reads := len(d.beginnings); reads > 9 {
			t.Errorf("%s: %d reads in 15 s", name, reads)
		}
		d.run(21 * d.readTime)
		if d.CurrentCatalog(monotime.FromTime(d.now)) != d.found {
			t.Errorf("%s: the catalog is not current after the pause", name)
		}
	}
}

// Hidden state from new code can leak until a read finds that code, so a pause must end when a routine read would be due.
func TestPauseEndsWithinTheInterval(t *testing.T) {
	d := newBusyDatabase(t, time.Second)
	d.settle()
	d.migrate(29*time.Second, func(int) { d.Invalidate() })
	var got []time.Duration
	for _, began := range d.beginnings {
		got = append(got, began.Sub(d.beginnings[0]))
	}
	if want := "[0s 1s 9.8s 18.6s 27.4s]"; fmt.Sprint(got) != want {
		t.Errorf("reads began at %v, want %s", got, want)
	}
}

func TestShortMigrationIsFollowedByNoPause(t *testing.T) {
	const readTime = 100 * time.Millisecond
	for name, c := range map[string]struct {
		after      time.Duration
		statements int
	}{
		"one statement during the first read": {50 * time.Millisecond, 1},
		"one statement between reads":         {time.Second, 1},
		"one statement during a routine read": {8850 * time.Millisecond, 1},
		"ten statements in a row":             {time.Second, 10},
	} {
		d := newBusyDatabase(t, readTime)
		d.run(c.after)
		for range c.statements {
			d.Invalidate()
			d.run(5 * time.Millisecond)
		}
		d.run(2 * readTime)
		if d.CurrentCatalog(monotime.FromTime(d.now)) == nil {
			t.Errorf("%s: the catalog is not current after two reads", name)
		}
	}
}

// A trigger that makes a partition once a month is suspect at every row. A pause would give all clients checks for nothing.
func TestSuspicionInVainIsFollowedByNoPause(t *testing.T) {
	d := newBusyDatabase(t, 30*time.Millisecond)
	d.settle()
	d.migrate(15*time.Second, func(int) { d.InvalidateOnPossibleDDL(d.now) })
	if reading := d.readTime * time.Duration(len(d.beginnings)); d.unknownFor > reading || reading > time.Second/2 {
		t.Errorf("the catalog was not current for %s, and was being read for %s", d.unknownFor, reading)
	}
}
