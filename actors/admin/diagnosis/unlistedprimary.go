package diagnosis

import (
	"slices"
	"strings"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
)

// This file diagnoses a member whose configured hosts do not lead to the primary that the other members use.

// lacksPrimary reports whether the shard needs a primary and has none. It is false while writes wait for an operator's decision.
func (d shardDiagnosis) lacksPrimary() bool {
	return d.View.Elected == "" && !AllHostsConfiguredAsReplicas(d.Row) && !needsOperatorDecision(d.Row)
}

// lacksAddressOfPrimary reports whether this member has no primary, and none of its hosts has the address at which other members reach the
// primary. That is not a fault in itself, because members can reach the same server at different addresses.
func (d shardDiagnosis) lacksAddressOfPrimary() bool {
	return d.lacksPrimary() && d.primaryOfOtherMembers != "" && d.Host(d.primaryOfOtherMembers).Host == ""
}

// hasWrongHosts reports whether this member lacks the address of the other members' primary, and none of its hosts is likely to be that
// server under another address.
func (d shardDiagnosis) hasWrongHosts() bool {
	mayBePrimary := func(h shard.HostRow) bool {
		isResolvedName := h.Name != string(h.Host) && h.MonitorCause != monitor.DNSLookupFailed
		return !isResolvedName && (monitorCannotLogIn(&h) || h.Last.Asked.IsZero())
	}
	return d.lacksAddressOfPrimary() && d.runningCandidate() == nil && !slices.ContainsFunc(d.Hosts, mayBePrimary)
}

func findWrongHosts(d shardDiagnosis) {
	if !d.hasWrongHosts() {
		return
	}
	f := d.addBlockingFinding(UrgencyNoRouteToPrimary, "has no primary, because none of this member's hosts leads to "+string(d.primaryOfOtherMembers)+", which other members use")
	d.addHostAddressesFact(f)
	d.addRedirectFact(f)
	f.addStep("Compare the shard's hosts setting of this member with that of %s, and run getent hosts for each name on both machines. "+
		"Correct DNS or /etc/hosts on this machine, or the setting. Then run RELOAD; on this process's admin console.", d.membersReachingPrimary[0])
	d.addHint(f)
	f.addStep("Promote nothing: the primary is running.")
	f.addStep(stopIfRepairIsSlow)
}

func (d shardDiagnosis) addHostAddressesFact(f *Finding) {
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
	f.addFact("The primary answers %s at %s. This member has only these hosts: %s.", listNames(d.membersReachingPrimary), d.primaryOfOtherMembers, strings.Join(hosts, "; "))
}
