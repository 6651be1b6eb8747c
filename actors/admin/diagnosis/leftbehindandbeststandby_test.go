package diagnosis

import (
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/walhistory"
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
		if text := describeBestStandby(&r); !strings.Contains(text, "is b,") || strings.Contains(text, "the same timeline") == measured {
			t.Errorf("measured %t: %q", measured, text)
		}
	}
}

func TestOnlyAStandbyThatCanFollowIsToldTo(t *testing.T) {
	for hasOtherWAL, want := range map[bool]string{false: "Point its primary_conninfo", true: "Save its data first"} {
		r := shard.Row{View: shard.View{Elected: "a"}, Floor: role.Floor{Timeline: 2}, Hosts: make([]shard.HostRow, 1)}
		h := &r.Hosts[0]
		h.Last.Timeline = 1
		h.Lag.HasOtherWAL = hasOtherWAL
		h.Lag.Astray = "it is left behind"
		h.ReadsWhy = h.Lag.Astray
		if hint := leftBehindStandbyHint(&r); !strings.Contains(hint, want) {
			t.Errorf("the hint %q lacks %q", hint, want)
		}
	}
}

func TestFurthestAheadNamesAStandbyOfUncertainHistory(t *testing.T) {
	for _, hasOtherWAL := range []bool{false, true} {
		r := shard.Row{Floor: role.Floor{Timeline: 2}, Hosts: make([]shard.HostRow, 2)}
		for i, host := range []role.Host{"a", "b"} {
			h := &r.Hosts[i]
			h.Host, h.Lag.Measured = host, true
			h.Last = role.Observation{Host: host, Verdict: role.InRecovery, Timeline: uint32(2 - i), LSN: uint64(100 + i), Asked: time.Now()}
		}
		r.Hosts[1].Lag.Astray = "it is left behind"
		r.Hosts[1].Lag.HasOtherWAL = hasOtherWAL
		if text := describeBestStandby(&r); !strings.Contains(text, "is a,") || strings.Contains(text, "b has more WAL") == hasOtherWAL {
			t.Errorf("with other WAL %t: %q", hasOtherWAL, text)
		}
	}
}

func TestLagOfUnknownAgeMustLastToCount(t *testing.T) {
	t.Parallel()
	for lag, want := range map[walhistory.Lag]bool{
		{Unbounded: true, Time: time.Millisecond}: false,
		{Unbounded: true, Time: 2 * time.Second}:  true,
		{Unbounded: true, Bytes: farBehindBytes}:  true,
		{Time: 200 * time.Millisecond}:            true,
	} {
		h := shard.HostRow{Lag: lag, ExceedsMaxLag: true}
		h.Last = role.Observation{Verdict: role.InRecovery, Asked: time.Now()}
		if IsStandbyFarBehind(&h) != want {
			t.Errorf("%+v: far behind is not %t", lag, want)
		}
	}
}
