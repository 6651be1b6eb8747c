package shard

import (
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/role"
)

// The system's clock was set between two runs of the process: the floor is kept, and nothing in the file is from the future.
func TestStateFileAfterAClockStep(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		for name, c := range map[string]struct{ seen, want time.Duration }{"back": {time.Hour, 0}, "forward": {-time.Hour, -time.Hour}} {
			path := filepath.Join(dir, name)
			floor := role.Floor{SystemID: 7, Generation: 1, Timeline: 3}
			if err := writeState(path, &state{floor: floor, seen: now.Add(c.seen), ordered: now.Add(c.seen)}); err != nil {
				t.Fatal(err)
			}
			s, err := readState(path, "main")
			if err != nil || s.floor != floor || !s.seen.Equal(now.Add(c.want)) || !s.ordered.Equal(now.Add(c.want)) {
				t.Errorf("set %s by an hour: %+v, %v", name, s, err)
			}
		}
	})
}

// FORGET voids what was seen before it, and the probes that it causes follow within a millisecond.
func TestStateFileKeepsTheOrderOfTimes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	synctest.Test(t, func(t *testing.T) {
		ordered := time.Now().Add(-time.Second)
		if err := writeState(path, &state{ordered: ordered, seen: ordered.Add(100 * time.Microsecond)}); err != nil {
			t.Fatal(err)
		}
		if s, err := readState(path, "main"); err != nil || !s.seen.After(s.ordered) {
			t.Errorf("%+v, %v", s, err)
		}
	})
}

// During an upgrade, a process and its successor have the same state file.
func TestStateFileWithTwoWriters(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	var writers sync.WaitGroup
	for range 2 {
		writers.Go(func() {
			for range 30 {
				if err := writeState(path, &state{floor: role.Floor{SystemID: 7, Generation: 1, Timeline: 3}, seen: time.Now()}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
}
