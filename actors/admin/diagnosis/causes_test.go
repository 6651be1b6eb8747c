package diagnosis

import (
	"testing"

	"fencepost/internal/logfaults"
	"fencepost/internal/pgerr"
)

func TestLagComesBeforeTheWaitForAStandby(t *testing.T) {
	t.Parallel()
	var all findings
	all.add(ClientsWait, AboutPools, "main", pgerr.NoStandby("main", "").Message).clients = 9
	all.add(Degraded, AboutShards, "main", "far behind").stopsReads = true
	all.blameStandbys()
	all.sort()
	has(t, all[0].Headline, "far behind")
}

func TestOnlyErrorsOfTheMachineTravelFromTheLog(t *testing.T) {
	t.Parallel()
	var log logfaults.Log
	log.Add("the log cannot be written", "write a.log: no space left on device")
	log.Add("actor failed", "secret")
	s := fleetSeenBy(2, 3, nil)
	s.Faults = log.Recent()
	has(t, string(Summarize(s).Encode()), "a disk is full", "a.log", "actor failed", "!secret")
}
