package e2e

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/rig/product"
	"fencepost/soak/writer"
)

// startFleet starts a fleet that is ended, and whose logs are looked at, when the test ends.
func startFleet(t *testing.T, c fleet.Config) *fleet.Lab {
	t.Helper()
	path, err := program()
	must(t, err)
	c.Program = path
	// At the soak's pace the writers of one test would fill both cores of a small machine.
	c.Pace = 10 * time.Millisecond
	l, err := fleet.Start(t.Context(), c)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, m := range l.Members {
				t.Log(m.LogEnd())
			}
		}
		should(t, l.Close())
	})
	return l
}

// sharded is settings of the shard, for fleet.Config.Change.
func sharded(more product.Section) func(int, product.Settings) {
	return func(_ int, s product.Settings) { maps.Copy(s["shards"]["main"].(product.Section), more) }
}

// writeAll starts n writers at every member, and returns when each of them has written to a server.
func writeAll(t *testing.T, l *fleet.Lab, n int, to *fleet.Server) fleet.Everywhere {
	t.Helper()
	began := time.Now()
	all := l.WriteAll(n)
	t.Cleanup(all.End)
	must(t, all.Await(t.Context(), to.Port, began))
	return all
}

// late counts the writes that a server acknowledged although they began after a moment, and says how long after it the last did.
func late(w *writer.Group, by *fleet.Server, since time.Time) (n int, last time.Duration) {
	for _, a := range w.Acks() {
		if a.Port == by.Port && a.Began.After(since) {
			n++
			last = max(last, a.Began.Sub(since))
		}
	}
	return n, last
}

// missed waits until members know that one is not there.
func missed(t *testing.T, lost *fleet.Member, members ...*fleet.Member) {
	t.Helper()
	for _, m := range members {
		await(t, m.Name+" misses "+lost.Name, func() bool {
			rows, err := m.Fleet(t.Context())
			must(t, err)
			return slices.ContainsFunc(rows, func(r map[string]string) bool { return r["member"] == lost.Name && r["state"] == "dead" })
		})
	}
}

// The old primary is cut off, or frozen, so that one member alone reaches it, while the others have seen its successor: the
// fleet's word stops the writes there. Without a fleet they go on: the run sees it.
func TestTimedFleetSplitBrain(t *testing.T) {
	for name, c := range map[string]struct {
		split fleet.Split
		alone bool
	}{"cut off": {}, "frozen": {split: fleet.Split{Freeze: true}}, "control": {alone: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startFleet(t, fleet.Config{Alone: c.alone, Lines: []string{`query_wait_timeout = "1s"`}})
			r, err := l.SplitBrain(t.Context(), c.split)
			must(t, err)
			t.Log(r)
			switch {
			case r.Before == 0:
				t.Error("nothing was written before")
			case c.alone && r.Later500 == 0:
				t.Error("the control was not caught: no write was acknowledged by the old primary")
			case c.alone:
				return
			}
			atMost(t, "the old primary's last write", r.Last, 2*time.Second) // of three; aimed at are 500 ms
			t.Logf("the member says: %s\nand shows: %s", r.Says, r.Shows)
			for _, part := range []string{"57P03", "member m", "on timeline 2", "Another member sees", "FORGET main"} {
				if !strings.Contains(r.Says, part) {
					t.Errorf("the member's error does not say %q", part)
				}
			}
			for _, part := range []string{"elected:NULL", "floor:2", "below the shard's floor, 2"} {
				if !strings.Contains(r.Shows, part) {
					t.Errorf("the member's console does not show %q", part)
				}
			}
		})
	}
}
