package diagnosis

import (
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/internal/role"
)

// Host is what an operator needs to know of a host at first sight. What is unknown is "".
type Host struct {
	Address       string
	Name          string // in the settings, if that is not the address
	Role          string
	Lag, LagBytes string
	State         string
	Severity      Severity // of State
}

// hostsInBrief has the role, lag and state of each host. r is nil if the shard's actor is silent.
func hostsInBrief(r *shard.Row) []Host {
	if r == nil {
		return nil
	}
	if r.Static {
		return []Host{{Address: r.View.Elected, Role: "any", State: "gets all requests", Severity: OK}}
	}
	var hosts []Host
	for i := range r.Hosts {
		h := &r.Hosts[i]
		host := Host{Address: string(h.Host), Role: HostRole(h)}
		if h.Name != host.Address {
			host.Name = h.Name
		}
		host.State, host.Severity = hostState(r, h)
		if h.Lag.TimeKnown && !IsSilent(h) {
			host.Lag = prose.Duration(h.Lag.Time)
		}
		if h.Lag.Bytes > 0 && !IsSilent(h) {
			host.LagBytes = prose.Bytes(h.Lag.Bytes)
		}
		hosts = append(hosts, host)
	}
	return hosts
}

// hostState says in a few words what a host does for clients.
func hostState(r *shard.Row, h *shard.HostRow) (string, Severity) {
	switch {
	case IsSilent(h):
		return "does not answer", Critical
	case h.Elected && r.View.Elected == "":
		return "clients wait", Warning
	case h.Elected && (r.Doubt != "" || r.State != health.Healthy):
		return "being checked", Warning
	case h.Elected:
		return "gets the writes", OK
	case h.Pending:
		return "being checked", OK
	case h.Foreign:
		return "of another cluster", Critical
	case h.Last.Verdict != role.InRecovery:
		return "gets no writes from Fencepost", Warning
	case LeftBehind(*h):
		return "left behind", Warning
	case FarBehind(h) && h.Reads:
		return "far behind, still available for reads", Warning
	case FarBehind(h):
		return "far behind", Warning
	case h.Reads:
		return "available for reads", OK
	}
	return "gets no reads", Warning
}

// ReplicasOnly reports whether the settings rule out a primary.
func ReplicasOnly(r *shard.Row) bool {
	return len(r.Hosts) > 0 && !slices.ContainsFunc(r.Hosts, func(h shard.HostRow) bool { return h.Role != election.Replica })
}

// Writers are the last answers of the servers that take writes. A server with two addresses counts once.
func Writers(r *shard.Row) (all []role.Observation) {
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

// What a host is now, in SHOW REPLICATION and metrics.
const (
	rolePrimary  = "primary"   // elected
	roleStandby  = "standby"   // in recovery
	roleReadOnly = "read-only" // out of recovery, but read-only by its own settings
	roleWritable = "writable"  // says it could be the primary, and is not elected
	roleForeign  = "foreign"   // of another cluster
	RoleUnknown  = "unknown"   // has not answered, or something failed since it did
)

// HostRole is the word of the console and the status page for what a host is.
func HostRole(h *shard.HostRow) string {
	switch {
	case h.Elected:
		return rolePrimary
	case h.Last.Asked.IsZero(), h.Failure.At.After(h.Last.Asked):
		return RoleUnknown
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
	return RoleUnknown
}
