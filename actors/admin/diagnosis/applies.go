package diagnosis

import (
	"slices"
	"strings"

	"fencepost/actors/admin/survey"
	"fencepost/actors/shard"
	"fencepost/internal/role"
)

// This file has the facts by which advice leaves out what does not apply. Advice stays where a fact is unknown.

// server is what a host last said about itself. Nothing is known of a host with the role "any".
type server struct {
	isPrimary, isStandby bool
	// isAsynchronous is set if no commit there can wait for a standby.
	isAsynchronous bool
}

func findServer(s *survey.Survey, host string) server {
	for _, shard := range s.Shards {
		if shard.Row == nil {
			continue
		}
		last := shard.Row.Host(role.Host(host)).Last
		if last.Verdict == role.Unknown {
			continue
		}
		mayWait := last.Synchronous || last.SynchronousOnRequest || last.IsPartial || last.NoTimelines
		return server{isPrimary: last.Verdict.OutOfRecovery(), isStandby: last.Verdict == role.InRecovery, isAsynchronous: !mayWait}
	}
	return server{}
}

// theManager is for advice to pause or resume it. A cluster can have a manager that Fencepost does not follow.
func theManager(r *shard.Row) string {
	if len(r.Sources) > 0 {
		return "the cluster manager"
	}
	return "the cluster manager (if you have one)"
}

// endorsements lists what can elect a promoted server without an operator in this shard, besides the given events.
func endorsements(r *shard.Row, events ...string) string {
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
