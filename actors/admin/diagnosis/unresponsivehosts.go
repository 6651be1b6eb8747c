package diagnosis

import (
	"cmp"
	"fmt"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// IsHostUnresponsive reports whether a host has not answered a probe for a long time. It is also true for a host that is not the primary
// and whose role is unknown, as after a failure. A host that has neither answered nor failed yet counts only after the long silence.
func IsHostUnresponsive(h *shard.HostRow) bool {
	const longSilence = 10 * time.Second
	return HostRoleLabel(h) == HostRoleUnknown && !h.Pending || h.Late && h.Age >= longSilence
}

// findUnresponsiveHost reports a host that does not answer. It skips a host that refuses its monitor's login, which findOperatorHint
// reports. It also skips a shard that cannot serve clients, which the rules about the primary report.
func findUnresponsiveHost(d shardDiagnosis, h *shard.HostRow) {
	if !IsHostUnresponsive(h) || !canServeClients(d.Row) || refusesMonitorLogin(h) {
		return
	}
	f := d.addFinding(UrgencyDegraded, fmt.Sprintf("has a host that does not answer: %s", h.Host))
	f.affectedNames = []string{string(h.Host)}
	d.adviseOnUnresponsiveHost(f, h)
	d.compareHostLoginWithFleet(f, h)
}

func (d shardDiagnosis) adviseOnUnresponsiveHost(f *Finding, h *shard.HostRow) {
	if why := cmp.Or(h.MonitorErr, h.Failure.Why); why != "" {
		f.addFact("The last error of %s: %s.", h.Host, why)
	}
	if d.isCutOff {
		f.addStep("Check it from another machine, and leave it in Fencepost's hosts setting. It may have become the primary without this member's knowledge.")
		return
	}
	// The absence of a warning about lost commits proves nothing, since commits after the last probe are unknown.
	const save = "before you rewind or rebuild it: it may have commits that no other server has."
	wasPrimary := h.Last.Verdict.OutOfRecovery() && !h.Foreign
	switch {
	case h.Last.Verdict == role.InRecovery:
		f.addStep("It was a standby. Check that it runs, and that this machine can reach it.")
	case h.Elected, d.isAliasOfPrimary(h):
		f.addStep("It is an address of the present primary. Check the network to that address, and leave the server running.")
	case wasPrimary && d.View.Elected != "":
		f.addStep("Keep %s from running as a primary. Copy its data directory %s", h.Host, save)
		f.addStep("Then bring it back as a standby of %s.", d.View.Elected)
	case h.Foreign, h.Role == election.RoleReplica, d.Floor.Timeline == 1: // On the first timeline, the primary has had no predecessor.
		f.addStep("Check that it runs as a standby, and that this machine can reach it.")
	default:
		if d.View.Elected != "" {
			f.addFact("Writes go to the primary %s. This process does not know whether %s was the primary before it.", d.View.Elected, h.Host)
		}
		f.addStep("Copy the data directory of %s %s", h.Host, save)
		f.addStep("If it is down, bring it back as a standby, not as a primary. If it runs, check the network to it, and whether it was promoted.")
	}
	f.addStep("If it is gone for good, remove it from Fencepost's hosts setting.")
}
