package diagnosis

import (
	"cmp"
	"fmt"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// IsSilent reports whether a host has failed since its last answer, or has not answered a probe for long.
func IsSilent(h *shard.HostRow) bool {
	const longSilence = 10 * time.Second
	return HostRole(h) == RoleUnknown && !h.Pending || h.Late && h.Age >= longSilence
}

// findSilentHost leaves a host that refuses its monitor to findHint, and a shard that is not served to the rules about its primary.
func findSilentHost(d shardDiagnosis, h *shard.HostRow) {
	if !IsSilent(h) || !serves(d.Row) || refusesProbe(h) {
		return
	}
	f := d.add(Degraded, fmt.Sprintf("has a host that does not answer: %s", h.Host))
	f.names = []string{string(h.Host)}
	d.adviseOnSilentHost(f, h)
	d.compareHost(f, h)
}

func (d shardDiagnosis) adviseOnSilentHost(f *Finding, h *shard.HostRow) {
	if why := cmp.Or(h.MonitorErr, h.Failure.Why); why != "" {
		f.fact("The last error of %s: %s.", h.Host, why)
	}
	if d.isCutOff {
		f.step("Check it from another machine, and leave it in Fencepost's hosts setting. It may have become the primary without this member's knowledge.")
		return
	}
	// The absence of a warning about lost commits proves nothing, since commits after the last probe are unknown.
	const save = "before you rewind or rebuild it: it may have commits that no other server has."
	wasPrimary := h.Last.Verdict.OutOfRecovery() && !h.Foreign
	switch {
	case h.Last.Verdict == role.InRecovery:
		f.step("It was a standby. Check that it runs, and that this machine can reach it.")
	case h.Elected, d.isAliasOfPrimary(h):
		f.step("It is an address of the present primary. Check the network to that address, and leave the server running.")
	case wasPrimary && d.View.Elected != "":
		f.step("Keep %s from running as a primary. Copy its data directory %s", h.Host, save)
		f.step("Then bring it back as a standby of %s.", d.View.Elected)
	case h.Foreign, h.Role == election.Replica, d.Floor.Timeline == 1: // On the first timeline, the primary has had no predecessor.
		f.step("Check that it runs as a standby, and that this machine can reach it.")
	default:
		if d.View.Elected != "" {
			f.fact("Writes go to the primary %s. This process does not know whether %s was the primary before it.", d.View.Elected, h.Host)
		}
		f.step("Copy the data directory of %s %s", h.Host, save)
		f.step("If it is down, bring it back as a standby, not as a primary. If it runs, check the network to it, and whether it was promoted.")
	}
	f.step("If it is gone for good, remove it from Fencepost's hosts setting.")
}
