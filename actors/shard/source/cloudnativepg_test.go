package source

import (
	"encoding/json"
	"testing"
	"time"

	"fencepost/soak/rig/try"
)

// The statuses and their order are those of the operator's internal/controller/replicas.go and cluster_status.go in version 1.30.0.
func TestCloudNativePGSetsTheTargetBack(t *testing.T) {
	t.Parallel()
	const (
		healthy     = "Cluster in healthy state"
		failingOver = "Failing over"
		switching   = "Switchover in progress"
		initiating  = "Initiating a failover from a"
		earlier     = "2026-01-01T10:00:00.000000Z"
		later       = "2026-01-01T09:00:01.000000-01:00"

		closed = "no primary"
		namesA = "names a:5432"
		namesB = "names b:5432"
	)
	type step struct {
		current, target, phase, reason string
		promotedAt, targetedAt         string
		want                           string
	}
	begin := step{current: "a", target: "a", phase: healthy, want: namesA}
	histories := map[string][]step{
		"a failover": {
			begin,
			{current: "a", target: "a", phase: failingOver, reason: initiating, want: closed},
			{current: "a", target: "pending", phase: failingOver, reason: initiating, want: closed},
			{current: "a", target: "a", phase: failingOver, reason: initiating, want: closed},
			{current: "a", target: "pending", phase: failingOver, reason: "Failing over from a to b", want: closed},
			{current: "a", target: "b", phase: failingOver, reason: "Failing over from a to b", want: namesB},
			{current: "b", target: "b", phase: failingOver, reason: "Failing over from a to b", want: namesB},
			{current: "b", target: "b", phase: failingOver, reason: "Initiating a failover from b", want: closed},
		},
		"a failover with unknown reasons": {
			begin,
			{current: "a", target: "a", phase: failingOver, want: closed},
			{current: "a", target: "b", phase: failingOver, want: namesB},
			{current: "b", target: "b", phase: failingOver, want: namesB},
			{current: "b", target: "b", phase: failingOver, want: namesB},
			{current: "b", target: "pending", phase: failingOver, want: closed},
			{current: "b", target: "b", phase: failingOver, want: closed},
		},
		"the successor fails too": {
			{current: "a", target: "b", phase: failingOver, reason: "Failing over from a to b", want: namesB},
			{current: "a", target: "a", phase: failingOver, reason: "Failing over from a to b", want: closed},
		},
		"a failover gets another target, which fails": {
			{current: "a", target: "pending", phase: failingOver, reason: initiating, want: closed},
			{current: "a", target: "b", phase: switching, reason: "Switching over to b", want: namesB},
			{current: "a", target: "a", phase: switching, reason: "Switching over to b", want: closed},
		},
		"a failover is called off, and a switchover follows": {
			{current: "a", target: "pending", phase: failingOver, reason: initiating, want: closed},
			{current: "a", target: "a", phase: "Waiting for the instances to become active", want: namesA},
			{current: "a", target: "b", phase: switching, reason: "Switching over to b", want: "switchover from a:5432 to b:5432"},
		},
		"a failover chooses the old primary": {
			{current: "a", target: "pending", phase: failingOver, reason: initiating, want: closed},
			{current: "a", target: "a", phase: failingOver, reason: "Failing over from a to a", want: namesA},
		},
		"a switchover loses its target": {
			begin,
			{current: "a", target: "b", phase: switching, reason: "Switching over to b", want: "switchover from a:5432 to b:5432"},
			{current: "a", target: "a", phase: switching, reason: "Switching over to b", want: "switchover from a:5432"},
			begin,
		},
		"a rolling update of the standbys": {
			begin,
			{current: "a", target: "a", phase: "Upgrading cluster", want: namesA},
		},
		"a start during a failover": {
			{current: "a", target: "a", phase: failingOver, reason: initiating, promotedAt: later, targetedAt: earlier, want: closed},
		},
		"a start after a failover, with clocks that differ": {
			{current: "b", target: "b", phase: failingOver, reason: "Failing over from a to b", promotedAt: earlier, targetedAt: later, want: namesB},
		},
		"a start after a switchover": {
			{current: "b", target: "b", phase: switching, reason: "Switching over to b, because primary instance was running on unschedulable node n", want: namesB},
		},
		"a start during a failover with an unknown reason": {
			{current: "a", target: "a", phase: failingOver, promotedAt: earlier, targetedAt: later, want: closed},
		},
		"a start after a failover with an unknown reason": {
			{current: "b", target: "b", phase: failingOver, promotedAt: later, targetedAt: earlier, want: namesB},
		},
		"a start with nothing but the phase": {
			{current: "a", target: "a", phase: failingOver, want: closed},
		},
	}
	var pods kubeList
	try.To(json.Unmarshal([]byte(`{"items":[{"metadata":{"name":"a"},"status":{"podIP":"a"}},{"metadata":{"name":"b"},"status":{"podIP":"b"}}]}`), &pods))
	for name, steps := range histories {
		var adapter cloudNativePG
		for i, s := range steps {
			status := object{
				"currentPrimary": s.current, "currentPrimaryTimestamp": s.promotedAt,
				"targetPrimary": s.target, "targetPrimaryTimestamp": s.targetedAt,
				"phase": s.phase, "phaseReason": s.reason,
			}
			var cluster kubeObject
			try.To(json.Unmarshal(try.Get(json.Marshal(object{"status": status})), &cluster))
			expect(t, []any{name, i}, s.want, adapter.answer(&cluster, &pods, time.Now()).Notice)
		}
	}
}
