package diagnosis

import (
	"slices"
	"strings"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
)

// This file is about a member whose hosts do not lead to the primary that the others use.

// lacksPrimary is false while writes wait for an operator.
func (d shardDiagnosis) lacksPrimary() bool {
	return d.View.Elected == "" && !ReplicasOnly(d.Row) && !needsDecision(d.Row)
}

// lacksAddressOfPrimary is no fault in itself, because members can reach one server at different addresses.
func (d shardDiagnosis) lacksAddressOfPrimary() bool {
	return d.lacksPrimary() && d.theirPrimary != "" && d.Host(d.theirPrimary).Host == ""
}

// hasWrongHosts reports whether no host is likely to be that primary under another address.
func (d shardDiagnosis) hasWrongHosts() bool {
	mayBePrimary := func(h shard.HostRow) bool {
		isResolvedName := h.Name != string(h.Host) && h.MonitorCause != monitor.NoAddress
		return !isResolvedName && (failsLogin(&h) || h.Last.Asked.IsZero())
	}
	return d.lacksAddressOfPrimary() && d.runningCandidate() == nil && !slices.ContainsFunc(d.Hosts, mayBePrimary)
}

func findWrongHosts(d shardDiagnosis) {
	if !d.hasWrongHosts() {
		return
	}
	f := d.addStop(LostRoute, "has no primary, because none of this member's hosts leads to "+string(d.theirPrimary)+", which other members use")
	d.tellAddresses(f)
	d.tellDetour(f)
	f.step("Compare the shard's hosts setting of this member with that of %s, and run getent hosts for each name on both machines. "+
		"Correct DNS or /etc/hosts on this machine, or the setting. Then run RELOAD; on this process's admin console.", d.reachedBy[0])
	d.addHint(f)
	f.step("Promote nothing: the primary is running.")
	f.step(stopIfRepairIsSlow)
}

func (d shardDiagnosis) tellAddresses(f *Finding) {
	if !d.lacksAddressOfPrimary() {
		return
	}
	var hosts []string
	for i := range d.Hosts {
		h := &d.Hosts[i]
		text := string(h.Host)
		if h.Name != text {
			text = h.Name + " resolves to " + text
		}
		hosts = append(hosts, text)
	}
	f.fact("The primary answers %s at %s. This member has only these hosts: %s.", listNames(d.reachedBy), d.theirPrimary, strings.Join(hosts, "; "))
}
