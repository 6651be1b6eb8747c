package shard

import (
	"testing"
	"time"
)

func TestPaceCountsSlowProbesInARow(t *testing.T) {
	for want, probes := range [][]time.Duration{{60, 70, 90}, {1, 80, 20, 80}, {90, 1, 80, 80}} {
		var p ProbeLatencyTrend
		for _, took := range probes {
			p.record(time.Now(), took*time.Millisecond)
		}
		if p.ConsecutiveSlow != want {
			t.Errorf("after %d ms: %+v", probes, p)
		}
	}
}

func TestFewSlowProbesLeaveAHostNear(t *testing.T) {
	var p ProbeLatencyTrend
	p.record(time.Now(), time.Millisecond)
	for slow, want := range []bool{true, true, true, true, false} {
		if p.isLowLatency() != want {
			t.Errorf("after %d slow probes, near is not %t", slow, want)
		}
		p.record(time.Now(), 50*time.Millisecond)
	}
}
