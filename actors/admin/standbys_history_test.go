package admin

import (
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// Two standbys may show one timeline and be on two. Only a primary's positions tell them apart.
func TestFurthestAheadWithoutAHistory(t *testing.T) {
	for _, measured := range []bool{false, true} {
		r := shard.Row{Hosts: make([]shard.HostRow, 2)}
		for i, host := range []role.Host{"a", "b"} {
			h := &r.Hosts[i]
			h.Host, h.Lag.Measured = host, measured
			h.Last = role.Observation{Host: host, Verdict: role.InRecovery, Timeline: 1, LSN: uint64(100 + i), Asked: time.Now()}
		}
		if text := furthestAhead(&r); !strings.Contains(text, "is b,") || strings.Contains(text, "the same timeline") == measured {
			t.Errorf("measured %t: %q", measured, text)
		}
	}
}
