package frontend

import (
	"testing"
	"time"

	"fencepost/internal/mono"
)

func TestPingsAreNotRefusedTwiceInARow(t *testing.T) {
	web, jobs := clientPool{Application: Application{Name: "web"}}, clientPool{Application: Application{Name: "jobs"}}
	refusals := NewPingRefusals(0, 150*time.Second, 500)
	for _, ping := range []struct {
		pool   clientPool
		at     time.Duration
		passes bool
	}{
		{web, 0, false},
		{jobs, 99 * time.Millisecond, true},
		{jobs, 100 * time.Millisecond, false},
		{web, time.Second, true},
		{web, time.Second, false},
		{jobs, time.Minute, false},
		{jobs, 149 * time.Second, false},
		{jobs, 149 * time.Second, false},
	} {
		now := mono.Time(ping.at)
		if got := refusals.letsPass(ping.pool, now); got != ping.passes {
			t.Errorf("the ping of %s at %v passes: %v", ping.pool.Name, ping.at, got)
		}
		if !ping.passes {
			refusals.noteRefusal(ping.pool, now)
		}
	}
}
