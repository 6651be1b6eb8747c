package diagnosis

import (
	"slices"
	"strings"

	"fencepost/actors/admin/introspect"
	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// This file has the facts that are used to omit advice that does not apply. If a fact is unknown, the advice is kept.

// serverTraits is what a host last reported about its role and replication. All fields are false if nothing is known about the host, as
// with the role "any".
type serverTraits struct {
	isPrimary, isStandby bool
	// hasNoSyncReplication is set if no commit on the host can wait for a standby.
	hasNoSyncReplication bool
}

func serverTraitsOf(s *introspect.Snapshot, host string) serverTraits {
	for _, shard := range s.Shards {
		if shard.Row == nil {
			continue
		}
		last := shard.Row.Host(role.Host(host)).Last
		if last.Verdict == role.Unknown {
			continue
		}
		mayWait := last.Synchronous || last.SynchronousOnRequest || last.IsPartial || last.NoTimelines
		return serverTraits{isPrimary: last.Verdict.OutOfRecovery(), isStandby: last.Verdict == role.InRecovery, hasNoSyncReplication: !mayWait}
	}
	return serverTraits{}
}

// clusterManagerPhrase returns the words for the cluster manager in advice to pause or resume it. The phrase is not empty for a shard
// without sources, because its cluster can have a manager that Fencepost does not follow.
func clusterManagerPhrase(r *shard.Row) string {
	if len(r.Sources) > 0 {
		return "the cluster manager"
	}
	return "the cluster manager (if you have one)"
}

// automaticElectionConditions returns a phrase that lists the events after which this shard elects a promoted server without an operator.
// The list begins with the given events.
func automaticElectionConditions(r *shard.Row, events ...string) string {
	if len(r.Sources) > 0 {
		events = append(events, "the cluster manager reports it")
	}
	if len(r.Hosts) > 2 {
		events = append(events, "most standbys follow it")
	}
	if slices.ContainsFunc(r.Hosts, func(h shard.HostRow) bool { return h.Name != string(h.Host) }) {
		events = append(events, "the primary's DNS name moves to it")
	}
	return strings.Join(events, ", or if ")
}
