package diagnosis

import (
	"slices"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/internal/role"
)

// HostSummary has the facts about a host that an operator needs at first sight. Lag and LagBytes are "" if the lag is unknown, and LagBytes
// also if it is zero.
type HostSummary struct {
	Address       string
	Name          string // the host's name in the settings, if it differs from Address
	Role          string
	Lag, LagBytes string
	State         string
	Severity      Severity // how alarming State is
}

// summarizeHosts returns the role, lag and state of each host of a shard. r is nil if the shard's actor has not answered.
func summarizeHosts(r *shard.Row) []HostSummary {
	if r == nil {
		return nil
	}
	if r.Static {
		return []HostSummary{{Address: r.View.Elected, Role: "any", State: "gets all requests", Severity: SeverityOK}}
	}
	var hosts []HostSummary
	for i := range r.Hosts {
		h := &r.Hosts[i]
		host := HostSummary{Address: string(h.Host), Role: HostRoleLabel(h)}
		if h.Name != host.Address {
			host.Name = h.Name
		}
		host.State, host.Severity = hostState(r, h)
		if h.Lag.TimeKnown && !IsHostUnresponsive(h) {
			host.Lag = humanize.Duration(h.Lag.Time)
		}
		if h.Lag.Bytes > 0 && !IsHostUnresponsive(h) {
			host.LagBytes = humanize.Bytes(h.Lag.Bytes)
		}
		hosts = append(hosts, host)
	}
	return hosts
}

// hostState says in a few words what a host does for clients.
func hostState(r *shard.Row, h *shard.HostRow) (string, Severity) {
	switch {
	case IsHostUnresponsive(h):
		return "does not answer", SeverityCritical
	case h.Elected && r.View.Elected == "":
		return "clients wait", SeverityWarning
	case h.Elected && (r.Doubt != "" || r.State != health.Healthy):
		return "being checked", SeverityWarning
	case h.Elected:
		return "gets the writes", SeverityOK
	case h.Pending:
		return "being checked", SeverityOK
	case h.Foreign:
		return "of another cluster", SeverityCritical
	case h.Last.Verdict != role.InRecovery:
		return "gets no writes from Fencepost", SeverityWarning
	case IsStandbyNotFollowing(*h):
		return "left behind", SeverityWarning
	case IsStandbyFarBehind(h) && h.Reads:
		return "far behind, still available for reads", SeverityWarning
	case IsStandbyFarBehind(h):
		return "far behind", SeverityWarning
	case h.Reads:
		return "available for reads", SeverityOK
	}
	return "gets no reads", SeverityWarning
}

// AllHostsConfiguredAsReplicas reports whether the settings give every host of the shard the role "replica", which rules out a primary.
func AllHostsConfiguredAsReplicas(r *shard.Row) bool {
	return len(r.Hosts) > 0 && !slices.ContainsFunc(r.Hosts, func(h shard.HostRow) bool { return h.Role != election.RoleReplica })
}

// WritableServers returns the last observation of each server of the shard that accepts writes and still answers. A server with two
// addresses counts once.
func WritableServers(r *shard.Row) (all []role.Observation) {
	for i := range r.Hosts {
		h := &r.Hosts[i]
		stillAnswers := !h.Late && !h.Failure.At.After(h.Last.Asked)
		takesWrites := h.Last.Verdict == role.Writable && !h.Foreign
		if takesWrites && stillAnswers && !slices.ContainsFunc(all, h.Last.SameServer) {
			all = append(all, h.Last)
		}
	}
	return all
}

// The labels for a host's current role, in SHOW REPLICATION and the metrics.
const (
	rolePrimary     = "primary"   // elected
	roleStandby     = "standby"   // in recovery
	roleReadOnly    = "read-only" // out of recovery, but read-only by its own settings
	roleWritable    = "writable"  // reports that it accepts writes, but is not elected
	roleForeign     = "foreign"   // of another cluster
	HostRoleUnknown = "unknown"   // has never answered, or has had a failure since its last answer
)

// HostRoleLabel returns the word that the console and the status page use for a host's current role.
func HostRoleLabel(h *shard.HostRow) string {
	switch {
	case h.Elected:
		return rolePrimary
	case h.Last.Asked.IsZero(), h.Failure.At.After(h.Last.Asked):
		return HostRoleUnknown
	case h.Foreign:
		return roleForeign
	}
	switch h.Last.Verdict {
	case role.Writable:
		return roleWritable
	case role.ReadOnly:
		return roleReadOnly
	case role.InRecovery:
		return roleStandby
	}
	return HostRoleUnknown
}
