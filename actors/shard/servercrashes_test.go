package shard_test

import (
	"testing"
	"time"

	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

func TestCrashIsBlamedOnlyOnTheCloseThatBeganIt(t *testing.T) {
	closed := time.Now()
	for name, c := range map[string]struct {
		code             string
		openedAt, lostAt time.Time
		isBlamed         bool
	}{
		"a warning at once":            {pgerr.CrashShutdown, closed.Add(-time.Hour), closed.Add(time.Millisecond), true},
		"a late warning":               {pgerr.CrashShutdown, closed.Add(-time.Hour), closed.Add(5 * time.Second), true},
		"a warning that is read first": {pgerr.CrashShutdown, closed.Add(-time.Hour), closed.Add(-time.Millisecond), true},
		"an earlier crash":             {pgerr.CrashShutdown, closed.Add(-time.Hour), closed.Add(-time.Minute), false},
		"a crash after a restart":      {pgerr.CrashShutdown, closed.Add(time.Second), closed.Add(2 * time.Second), false},
		"a crash during a login":       {pgerr.CrashShutdown, time.Time{}, closed.Add(2 * time.Second), false},
		"no warning":                   {"", closed.Add(-time.Hour), closed, false},
	} {
		var crashes shard.CrashTracker
		crashes.RecordConnectionLoss("a", c.code, c.openedAt, c.lostAt)
		if got := crashes.CrashBeganAt("a", closed); got != c.isBlamed || crashes.CrashBeganAt("b", closed) {
			t.Errorf("%s: the close is blamed: %t", name, got)
		}
	}
}
