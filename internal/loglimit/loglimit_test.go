package loglimit

import (
	"testing"
	"time"
)

func TestDue(t *testing.T) {
	began := time.Unix(1, 0)
	var fresh SyncLimiter
	logged := AlreadyLoggedAt(began)
	for _, step := range []struct {
		at            time.Duration
		fresh, logged int // 0: not due
	}{{0, 1, 0}, {MinInterval - 1, 0, 0}, {MinInterval, 2, 3}, {MinInterval + 1, 0, 0}, {10 * MinInterval, 2, 2}} {
		a, aDue := fresh.ShouldLog(began.Add(step.at))
		b, bDue := logged.ShouldLog(began.Add(step.at))
		if a != step.fresh || b != step.logged || aDue != (a > 0) || bDue != (b > 0) {
			t.Errorf("at %v: %d %t, %d %t", step.at, a, aDue, b, bDue)
		}
	}
}
