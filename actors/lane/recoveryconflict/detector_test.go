package recoveryconflict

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
	waitsFor := func(event string) func(*serverSample, int) {
		return func(s *serverSample, _ int) { s.ReplayWait = &event }
	}
	waitsForLock := func(relation int64) func(*serverSample, int) {
		return func(s *serverSample, _ int) {
			s.Received = s.Replayed
			s.LockWaits = []lockWait{{reader, relation}}
		}
	}
	for _, c := range []struct {
		name   string
		change func(s *serverSample, turn int)
		// These are the numbers of the samples at which the read ends.
		withPrimary, withoutPrimary int
	}{
		{"a snapshot", waitsFor("RecoveryConflictSnapshot"), 1, 1},
		{"a buffer pin", waitsFor("BufferPin"), 1, 1},
		{"a buffer pin since PostgreSQL 19", waitsFor("BufferCleanup"), 1, 1},
		{"a slow disk", waitsFor("DataFileRead"), never, never},
		{"a busy startup process", waitsFor(""), never, never},
		{"PostgreSQL 12", func(s *serverSample, _ int) { s.ReplayWait, s.Version = new(""), 120000 }, 2, 2},
		{"no privilege", func(*serverSample, int) {}, 2, 2},
		{"the standby ends reads itself", func(s *serverSample, _ int) { s.EndsReadsItself = true }, never, never},
		{"no snapshot", func(s *serverSample, _ int) { s.WithSnapshot = nil }, 7, 7},
		{"behind", func(s *serverSample, turn int) { s.Replayed += uint64(turn) }, never, never},
		{"paused", func(s *serverSample, _ int) { s.IsPaused = true }, never, never},
		{"delayed", func(s *serverSample, _ int) { s.Delay = time.Hour }, never, 2},
		{"half a record", func(s *serverSample, _ int) { s.Received = 8192 }, never, 2},
		{"promoted", func(s *serverSample, _ int) { s.InRecovery = false }, never, never},
		{"its lock", func(s *serverSample, _ int) { s.LockBlockers = []uint32{reader} }, 1, 1},
		{"another's lock", func(s *serverSample, _ int) { s.LockBlockers = []uint32{8} }, never, never},
		{"lock after lock", func(s *serverSample, turn int) { s.LockBlockers, s.Replayed = []uint32{8}, uint64(turn) }, 4, 4},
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

func standingAt(turn int) *serverSample {
	return &serverSample{queriedAt: start.Add(time.Duration(1+turn) * sampleInterval), InRecovery: true, Replayed: 8000, Received: 9000, PageBytes: 8192,
		Version: 150000, WithSnapshot: []uint32{reader}}
}

func turnOfEnd(change func(*serverSample, int), hasPrimary bool) int {
	var j detector
	for turn := range 30 {
		s := standingAt(turn)
		change(s, turn)
		ofPrimary := &serverSample{queriedAt: s.queriedAt}
		if hasPrimary {
			ofPrimary.Locked = []int64{1}
		}
		if v := j.onSample(s, ofPrimary, hasPrimary); v.BlocksWALReplay(reader, start) || v.WaitsForStandbyOnlyLock(reader, start) {
			return turn
		}
	}
	return never
}

func TestALastingStallSparesLaterReads(t *testing.T) {
	var j detector
	var v *ReadsToAbort
	for turn := range 30 {
		v = j.onSample(standingAt(turn), nil, false)
	}
	later := start.Add(2 * time.Second)
	if v.BlocksWALReplay(reader, later) || v.noNewReadsUntil.After(later) || v.noNewReadsUntil.IsZero() {
		t.Errorf("%+v", v)
	}
}

func TestUnwatchedReadsEnd(t *testing.T) {
	var j detector
	for i, want := range []bool{false, true} {
		if got := j.onSampleFailure(start.Add(time.Second), true).BlocksWALReplay(reader, start); got != want {
			t.Errorf("at failure %d the read ends: %t", i+1, got)
		}
	}
}
