package diagnosis

import (
	"strings"
	"testing"
	"time"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/cluster"
	"fencepost/cluster/readiness"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/senterrors"
)

func surveyOfReadOnlyPrimary(view shard.View) *introspect.Snapshot {
	row := &shard.Row{View: view, State: health.Healthy, Hosts: make([]shard.HostRow, 2)}
	row.Hosts[0].Host, row.Hosts[1].Host = "db1:5432", "db2:5432"
	row.Hosts[0].Last.Verdict, row.Hosts[1].Last.Verdict = role.ReadOnly, role.InRecovery
	for i := range row.Hosts {
		row.Hosts[i].Last.Asked = time.Now()
		row.Hosts[i].Monitor = monitor.Up
	}
	s := fleetSeenBy(1, 2, nil)
	s.Shards = shardsOf(row)
	return s
}

func onlyFinding(t *testing.T, s *introspect.Snapshot) (facts, steps string) {
	t.Helper()
	all := Diagnose(s).Findings
	if len(all) != 1 {
		t.Fatalf("want one finding:\n%s", headlinesOf(s))
	}
	has(t, all[0].Headline, "its primary db1:5432 is set to read-only")
	has(t, all[0].Steps[0], "Find out who set it")
	return strings.Join(all[0].Facts, "\n"), strings.Join(all[0].Steps, "\n")
}

// A member that has started later than the others serves a read-only primary later too. Its network is not to blame.
func TestMemberStillWaitsBesideAReadOnlyPrimary(t *testing.T) {
	t.Parallel()
	s := surveyOfReadOnlyPrimary(shard.View{Reader: "db1:5432"})
	s.Shards[0].Row.Hosts[0].WhyNotTolerated = "that has not lasted for 2m0s yet"
	s.Readiness.Detours = []readiness.ShardRedirect{{Shard: "main", Writers: []readiness.Peer{{Name: "m02"}}}}
	s.Fleet.Evidence = []cluster.EvidenceRow{{Shard: "main", Host: "db1:5432", Member: "m02", Elected: true, Observation: role.Observation{Verdict: role.ReadOnly}}}
	facts, steps := onlyFinding(t, s)
	has(t, facts, "not sent to it, because that has not lasted", "try another member")
	has(t, steps, "connect to db1:5432 directly", "!network")

	s.Fleet.Evidence[0].Host = "db2:5432"
	has(t, headlinesOf(s), "has a primary that m02 can use")
}

func TestReadOnlyPrimaryExplainsRefusedWrites(t *testing.T) {
	t.Parallel()
	s := surveyOfReadOnlyPrimary(shard.View{Elected: "db1:5432", ServesReadOnly: true})
	refused := senterrors.Entry{At: s.At, Code: pgerr.ReadOnlyTransaction, Kind: "25006", Message: "a statement keeps failing"}
	refused.Shard = "main"
	s.Errors.Failures = []senterrors.Entry{refused, refused, refused}
	facts, steps := onlyFinding(t, s)
	has(t, facts, "25006")
	has(t, steps, "!directly")
}
