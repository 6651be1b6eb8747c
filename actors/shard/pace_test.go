package shard

import (
	"testing"
	"time"
)

func TestPaceCountsSlowProbesInARow(t *testing.T) {
	for want, probes := range [][]time.Duration{{60, 70, 90}, {1, 80, 20, 80}, {90, 1, 80, 80}} {
		var p Pace
		for _, took := range probes {
			p.note(time.Now(), took*time.Millisecond)
		}
		if p.SlowProbes != want {
			t.Errorf("after %d ms: %+v", probes, p)
		}
	}
}
