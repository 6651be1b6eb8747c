package diagnosis

import (
	"fmt"
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/walhistory"
	"fencepost/internal/logfaults"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/senterrors"
)

func TestLagComesBeforeTheWaitForAStandby(t *testing.T) {
	t.Parallel()
	standby := shard.HostRow{Lag: walhistory.Lag{Time: time.Hour}}
	standby.Last = role.Observation{Verdict: role.InRecovery, Asked: time.Now()}
	var log senterrors.Log
	log.Add(senterrors.Recipient{User: "app", Shard: "main"}, pgerr.NoStandby("main", ""))
	row := &shard.Row{View: shard.View{Elected: "db1:5432"}, State: health.Healthy, Hosts: []shard.HostRow{standby}}
	f := Diagnose(&introspect.Snapshot{At: time.Now(), Shards: shardsOf(row), Errors: log.Recent()}).Findings[0]
	has(t, fmt.Sprint(f.Headline, f.Facts), "far behind", pgerr.NoStandby("main", "").Message)
	if f.Urgency != UrgencyClientsWait {
		t.Errorf("urgency %v", f.Urgency)
	}
}

func TestOnlyErrorsOfTheMachineTravelFromTheLog(t *testing.T) {
	t.Parallel()
	var log logfaults.Collector
	log.Add("the log cannot be written", "write a.log: no space left on device")
	log.Add("actor failed", "secret")
	s := fleetSeenBy(2, 3, nil)
	s.Faults = log.Recent()
	has(t, string(SummarizeForFleet(s).Encode()), "a disk is full", "a.log", "actor failed", "!secret")
}
