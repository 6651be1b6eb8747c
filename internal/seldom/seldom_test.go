package seldom

import (
	"testing"
	"time"
)

func TestDue(t *testing.T) {
	began := time.Unix(1, 0)
	var fresh Shared
	logged := LoggedAt(began)
	for _, step := range []struct {
		at            time.Duration
		fresh, logged int // 0: not due
	}{{0, 1, 0}, {Pause - 1, 0, 0}, {Pause, 2, 3}, {Pause + 1, 0, 0}, {10 * Pause, 2, 2}} {
		a, aDue := fresh.Due(began.Add(step.at))
		b, bDue := logged.Due(began.Add(step.at))
		if a != step.fresh || b != step.logged || aDue != (a > 0) || bDue != (b > 0) {
			t.Errorf("at %v: %d %t, %d %t", step.at, a, aDue, b, bDue)
		}
	}
}
