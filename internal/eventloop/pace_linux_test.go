package eventloop

import (
	"testing"
	"time"

	"fencepost/internal/monotime"
)

func TestPace(t *testing.T) {
	const ms = time.Millisecond
	var p pace
	var now monotime.Time
	for _, c := range []struct {
		what    string
		waits   int
		each    time.Duration
		events  bool
		parks   bool
		changes int
	}{
		{"a login alone is calm", 8, ms / 10, true, false, 0},
		{"so are 80 events a second", 500, 12 * ms, true, false, 0},
		{"and timers", 500, ms, false, false, 0},
		{"and 200 events a second, for a loop that parks", 500, 5 * ms, true, true, 0},
		{"200 events a second are busy", 500, 5 * ms, true, false, 1},
		{"also through a pause", 20, rawWait, false, false, 0},
		{"until the credit is used up", 6, rawWait, false, false, 1},
		{"a burst is busy at once", 20, ms / 10, true, false, 1},
	} {
		changes := 0
		for range c.waits {
			now = now.Add(c.each)
			if was := p.busy; p.step(now, c.events, c.parks) != was {
				changes++
			}
		}
		if changes != c.changes {
			t.Fatalf("%s: %d changes, want %d", c.what, changes, c.changes)
		}
	}
}
