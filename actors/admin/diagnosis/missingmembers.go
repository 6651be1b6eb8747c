package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard/health"
	"fencepost/cluster"
)

// maxListedItems bounds the members and the shards that a finding lists.
const maxListedItems = 8

// unknownMember is the placeholder for a member that fleet_size expects, but whose name is not known.
const unknownMember = ""

func membersWhere(d *cluster.Description, holds func(*cluster.MemberRow) bool) (names []string) {
	for i := range d.Members {
		if holds(&d.Members[i]) {
			names = append(names, d.Members[i].Member)
		}
	}
	return names
}

// missingMembers returns the names of the members that have stopped answering, and one unknownMember for each further member that
// fleet_size expects.
func missingMembers(d *cluster.Description) []string {
	silent := membersWhere(d, func(m *cluster.MemberRow) bool { return !m.Self && m.State == cluster.Dead })
	return append(silent, slices.Repeat([]string{unknownMember}, d.Unknown)...)
}

// isCutOff reports whether at least half of the fleet is missing. This member is then in contact with too few members to know that a server
// is down. d is nil without a fleet.
func isCutOff(d *cluster.Description) bool {
	return d != nil && len(missingMembers(d)) >= max(d.Alive, 1)
}

func describeMemberCount(d *cluster.Description) string {
	return fmt.Sprintf("The fleet has %d of %d members", d.Alive, d.Alive+len(missingMembers(d)))
}

func findCutOff(c *ruleRun) {
	d := c.Fleet
	if !isCutOff(d) {
		return
	}
	var ports []string
	for i := range d.Members {
		if at := strings.LastIndex(d.Members[i].Address, ":"); at >= 0 {
			ports = append(ports, d.Members[i].Address[at+1:])
		}
	}
	f := c.addMissingMembersFinding(UrgencyCutOffFromFleet, fmt.Sprintf("This Fencepost process, %s, is cut off from the others, or they are down", ownMemberName(d)))
	f.Facts = append(c.describeWriteTargets(), f.Facts...)
	f.addFact("Each Fencepost process is a member of the fleet. This one is in contact with %d of %s. "+
		"It may miss a failover, and what it then writes to the old primary is lost.", d.Alive-1, humanize.CountWithNoun(d.Alive-1+len(f.affectedNames), "other member"))
	f.addStep("Run fencepost explain on another member. Do not promote a server or run FORGET because of what this member sees.")
	stopIt := ""
	mayMissFailover := func(s shardDiagnosis) bool { return !s.Static && sendsWrites(s) }
	if slices.ContainsFunc(c.shards, mayMissFailover) {
		stopIt = " Stop it too, because its connected clients go on writing."
	}
	f.addStep("If the others work, take this member out of the load balancer.%s If they are down, start them.", stopIt)
	f.addStep("If the other members use a different primary, save the data of this member's primary before anything rewinds it.")
	f.addStep("Check the network between the members, for TCP and UDP on port %s. This member rejoins by itself.", strings.Join(sortedUnique(ports), ", "))
	f.adviseOnJoin(d)
}

func findMissingMembers(c *ruleRun) {
	d := c.Fleet
	if len(missingMembers(d)) == 0 || isCutOff(d) {
		return
	}
	f := c.addMissingMembersFinding(UrgencyDegraded, describeMemberCount(d))
	if silent := f.affectedNames[:min(len(f.affectedNames)-d.Unknown, maxListedItems)]; len(silent) > 0 {
		f.Headline += ": no answer from " + strings.Join(silent, ", ")
		f.addFact("A member is a Fencepost process. A silent one is down or cut off. If it is cut off, it may miss a failover and keep writing to the old primary.")
		f.addStep("Check whether it runs. If it does, take it out of the load balancer, and check the network to its fleet port for TCP and UDP.")
		f.addStep("Put off planned switchovers until it is back. If it is stopped for good, run DISMISS with its name on the console.")
	} else {
		f.addStep("Start the missing members, or correct fleet_size. If they run, read the problems in SHOW FLEET.")
	}
	f.adviseOnJoin(d)
}

func (c *ruleRun) addMissingMembersFinding(urgency Urgency, headline string) *Finding {
	f := c.addFinding(urgency, SectionFleet, "", headline)
	f.isSeenByAllMembers = true
	f.affectedNames = missingMembers(c.Fleet)
	for i := range c.Fleet.Members {
		if m := &c.Fleet.Members[i]; m.State == cluster.Dead && len(f.Facts) < maxListedItems {
			f.addFact("%s (%s) was last in contact %s ago.", m.Member, m.Address, humanize.Duration(c.At.Sub(m.LastHeard)))
		}
	}
	return f
}

// adviseOnJoin adds facts and steps for the entries of the setting join that do not resolve, or at which something other than a member
// accepts connections. Such entries are harmless while no member is missing, since join may list addresses that are no longer in use.
func (f *Finding) adviseOnJoin(d *cluster.Description) {
	if at := peersWithJoinError(d, cluster.CauseNotAMember); at != nil {
		f.addFact("Connections to %s are accepted, but not answered as a member of the fleet %q would.", listNames(at), d.Name)
		f.addStep("Compare name and secret_key in [fleet] on both sides, and check that join has the members' fleet ports.")
	}
	if names := peersWithJoinError(d, cluster.CauseUnresolvedName); names != nil {
		f.addFact("In join, %s cannot be resolved.", listNames(names))
		f.Steps = slices.Insert(f.Steps, 0, "Correct join in [fleet] and run RELOAD, or check DNS on this machine.")
	}
}

func sendsWrites(d shardDiagnosis) bool { return d.View.Elected != "" && d.State != health.Failover }

// describeWriteTargets returns facts that say where this member sends each shard's writes, for at most maxListedItems shards. That is the
// most important information about a member that is cut off.
func (c *ruleRun) describeWriteTargets() (facts []string) {
	for _, d := range c.shards {
		switch {
		case AllHostsConfiguredAsReplicas(d.Row):
		case !sendsWrites(d):
			facts = append(facts, fmt.Sprintf("It sends no writes to shard %s at the moment.", d.Name))
		default:
			facts = append(facts, fmt.Sprintf("It still sends the writes of shard %s to %s.", d.Name, d.View.Elected))
		}
	}
	if len(facts) > maxListedItems {
		return append(facts[:maxListedItems], "SHOW SHARDS has the other shards.")
	}
	return facts
}
