package supervisor

import (
	"fmt"
	"sync/atomic"
	"testing"
)

// Every second client stays. In strict turns all of those would be on one loop.
func TestClientsGoToTheEmptierLoop(t *testing.T) {
	t.Parallel()
	loads := []loopLoad{{ended: new(atomic.Int64)}, {ended: new(atomic.Int64)}}
	for turn := range 200 {
		l := &loads[admitAt(loads, 1, 2, turn)]
		l.admitted++
		l.ended.Add(int64(turn % 2))
	}
	if a, b := loads[0].clients(), loads[1].clients(); max(a-b, b-a) > loadSlack+1 {
		t.Errorf("%d and %d clients", a, b)
	}
}

func TestMemoryGoesBackAfterACrowd(t *testing.T) {
	t.Parallel()
	var c crowds
	var count int64
	var at []int
	for second := range 40 {
		if count += 1 + map[int]int64{2: 5000, 3: 5000, 6: 10000, 30: 500}[second]; c.passed(count) {
			at = append(at, second)
		}
	}
	if got := fmt.Sprint(at); got != "[4 14]" {
		t.Errorf("at the seconds %s", got)
	}
}

func TestSteadyLoginsKeepTheirMemoryUntilTheyEnd(t *testing.T) {
	t.Parallel()
	var c crowds
	var count int64
	for second := range int64(100) {
		count += 40 + 20*(second%3)
		if c.passed(count) {
			t.Fatalf("memory is returned in second %d", second)
		}
	}
	if !c.passed(count) {
		t.Error("memory is not returned after the last login")
	}
}
