package conflicts

import (
	"testing"
	"time"
)

var start = time.Unix(1000, 0)

const (
	reader = 7
	never  = -1
)

func TestWhenAReadEnds(t *testing.T) {
	waitsFor := func(event string) func(*sample, int) {
		return func(s *sample, _ int) { s.ReplayWait = &event }
	}
	waitsForLock := func(relation int64) func(*sample, int) {
		return func(s *sample, _ int) {
			s.Received = s.Replayed
			s.LockWaits = []lockWait{{reader, relation}}
		}
	}
	for _, c := range []struct {
		name   string
		change func(s *sample, turn int)
		// These are the numbers of the samples at which the read ends.
		withPrimary, withoutPrimary int
	}{
		{"a snapshot", waitsFor("RecoveryConflictSnapshot"), 1, 1},
		{"a buffer pin", waitsFor("BufferPin"), 1, 1},
		{"a buffer pin since PostgreSQL 19", waitsFor("BufferCleanup"), 1, 1},
		{"a slow disk", waitsFor("DataFileRead"), never, never},
		{"a busy startup process", waitsFor(""), never, never},
		{"PostgreSQL 12", func(s *sample, _ int) { s.ReplayWait, s.Version = new(""), 120000 }, 2, 2},
		{"no privilege", func(*sample, int) {}, 2, 2},
		{"the standby ends reads itself", func(s *sample, _ int) { s.EndsReadsItself = true }, never, never},
		{"no snapshot", func(s *sample, _ int) { s.WithSnapshot = nil }, 7, 7},
		{"behind", func(s *sample, turn int) { s.Replayed += uint64(turn) }, never, never},
		{"paused", func(s *sample, _ int) { s.IsPaused = true }, never, never},
		{"delayed", func(s *sample, _ int) { s.Delay = time.Hour }, never, 2},
		{"half a record", func(s *sample, _ int) { s.Received = 8192 }, never, 2},
		{"promoted", func(s *sample, _ int) { s.InRecovery = false }, never, never},
		{"its lock", func(s *sample, _ int) { s.LockBlockers = []uint32{reader} }, 1, 1},
		{"another's lock", func(s *sample, _ int) { s.LockBlockers = []uint32{8} }, never, never},
		{"lock after lock", func(s *sample, turn int) { s.LockBlockers, s.Replayed = []uint32{8}, uint64(turn) }, 4, 4},
		{"the primary has the lock too", waitsForLock(1), never, 3},
		{"only the standby has the lock", waitsForLock(2), 3, 3},
	} {
		for hasPrimary, want := range map[bool]int{true: c.withPrimary, false: c.withoutPrimary} {
			if got := turnOfEnd(c.change, hasPrimary); got != want {
				t.Errorf("%s, with a primary %t: the read ends at sample %d, want %d", c.name, hasPrimary, got, want)
			}
		}
	}
}

func standingAt(turn int) *sample {
	return &sample{asked: start.Add(time.Duration(1+turn) * sampleEvery), InRecovery: true, Replayed: 8000, Received: 9000, PageBytes: 8192,
		Version: 150000, WithSnapshot: []uint32{reader}}
}

func turnOfEnd(change func(*sample, int), hasPrimary bool) int {
	var j judge
	for turn := range 30 {
		s := standingAt(turn)
		change(s, turn)
		ofPrimary := &sample{asked: s.asked}
		if hasPrimary {
			ofPrimary.Locked = []int64{1}
		}
		if v := j.sampled(s, ofPrimary, hasPrimary); v.BlocksReplay(reader, start) || v.IsStranded(reader, start) {
			return turn
		}
	}
	return never
}

func TestALastingStallSparesLaterReads(t *testing.T) {
	var j judge
	var v *Verdict
	for turn := range 30 {
		v = j.sampled(standingAt(turn), nil, false)
	}
	later := start.Add(2 * time.Second)
	if v.BlocksReplay(reader, later) || v.closedUntil.After(later) || v.closedUntil.IsZero() {
		t.Errorf("%+v", v)
	}
}

func TestUnwatchedReadsEnd(t *testing.T) {
	var j judge
	for i, want := range []bool{false, true} {
		if got := j.failed(start.Add(time.Second), true).BlocksReplay(reader, start); got != want {
			t.Errorf("at failure %d the read ends: %t", i+1, got)
		}
	}
}
