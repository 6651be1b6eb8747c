package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/prose"
	"fencepost/actors/shard/health"
	"fencepost/cluster"
)

// maxProblems bounds the members and the shards that a finding lists.
const maxProblems = 8

// unknownMember stands for those that fleet_size expects, and whose names are not known.
const unknownMember = ""

func membersWhere(d *cluster.Description, holds func(*cluster.MemberRow) bool) (names []string) {
	for i := range d.Members {
		if holds(&d.Members[i]) {
			names = append(names, d.Members[i].Member)
		}
	}
	return names
}

// missingMembers returns the names of the members that are silent, and unknownMember for each that was never heard.
func missingMembers(d *cluster.Description) []string {
	silent := membersWhere(d, func(m *cluster.MemberRow) bool { return !m.Self && m.State == cluster.Dead })
	return append(silent, slices.Repeat([]string{unknownMember}, d.Unknown)...)
}

// isCutOff reports whether this member hears too little of its fleet to know that a server is down. d is nil without a fleet.
func isCutOff(d *cluster.Description) bool {
	return d != nil && len(missingMembers(d)) >= max(d.Alive, 1)
}

func countMembers(d *cluster.Description) string {
	return fmt.Sprintf("The fleet has %d of %d members", d.Alive, d.Alive+len(missingMembers(d)))
}

func findCutOff(c *check) {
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
	f := c.addMissing(CutOff, fmt.Sprintf("This Fencepost process, %s, is cut off from the others, or they are down", ownName(d)))
	f.Facts = append(c.whereWritesGo(), f.Facts...)
	f.fact("Each Fencepost process is a member of the fleet. This one is in contact with %d of %s. "+
		"It may miss a failover, and what it then writes to the old primary is lost.", d.Alive-1, prose.Count(d.Alive-1+len(f.names), "other member"))
	f.step("Run fencepost explain on another member. Do not promote a server or run FORGET because of what this member sees.")
	f.step("If the others work, take this member out of the load balancer. Stop it too, because its connected clients go on writing. If they are down, start them.")
	f.step("If the other members use a different primary, save the data of this member's primary before anything rewinds it.")
	f.step("Check the network between the members, for TCP and UDP on port %s. This member rejoins by itself.", strings.Join(distinct(ports), ", "))
	f.adviseOnJoin(d)
}

func findMissingMembers(c *check) {
	d := c.Fleet
	if len(missingMembers(d)) == 0 || isCutOff(d) {
		return
	}
	f := c.addMissing(Degraded, countMembers(d))
	if silent := f.names[:min(len(f.names)-d.Unknown, maxProblems)]; len(silent) > 0 {
		f.Headline += ": no answer from " + strings.Join(silent, ", ")
		f.fact("A member is a Fencepost process. A silent one is down or cut off. If it is cut off, it may miss a failover and keep writing to the old primary.")
		f.step("Check whether it runs. If it does, take it out of the load balancer, and check the network to its fleet port for TCP and UDP.")
		f.step("Put off planned switchovers until it is back. If it is stopped for good, run DISMISS with its name on the console.")
	} else {
		f.step("Start the missing members, or correct fleet_size. If they run, read the problems in SHOW FLEET.")
	}
	f.adviseOnJoin(d)
}

func (c *check) addMissing(urgency Urgency, headline string) *Finding {
	f := c.add(urgency, AboutFleet, "", headline)
	f.isSeenByAll = true
	f.names = missingMembers(c.Fleet)
	for i := range c.Fleet.Members {
		if m := &c.Fleet.Members[i]; m.State == cluster.Dead && len(f.Facts) < maxProblems {
			f.fact("%s (%s) was last in contact %s ago.", m.Member, m.Address, prose.Duration(c.At.Sub(m.LastHeard)))
		}
	}
	return f
}

// adviseOnJoin names the obstacles that are harmless while nobody is missing, since join may list addresses that are no longer in use.
func (f *Finding) adviseOnJoin(d *cluster.Description) {
	if at := peersWith(d, cluster.NotOurs); at != nil {
		f.fact("Connections to %s are accepted, but not answered as a member of the fleet %q would.", listNames(at), d.Name)
		f.step("Compare name and secret_key in [fleet] on both sides, and check that join has the members' fleet ports.")
	}
	if names := peersWith(d, cluster.NoAddress); names != nil {
		f.fact("In join, %s cannot be resolved.", listNames(names))
		f.Steps = slices.Insert(f.Steps, 0, "Correct join in [fleet] and run RELOAD, or check DNS on this machine.")
	}
}

// whereWritesGo is what matters most about a member that is cut off.
func (c *check) whereWritesGo() (facts []string) {
	for _, d := range c.shards {
		switch {
		case ReplicasOnly(d.Row):
		case d.View.Elected == "" || d.State == health.Failover:
			facts = append(facts, fmt.Sprintf("It sends no writes to shard %s at the moment.", d.Name))
		default:
			facts = append(facts, fmt.Sprintf("It still sends the writes of shard %s to %s.", d.Name, d.View.Elected))
		}
	}
	if len(facts) > maxProblems {
		return append(facts[:maxProblems], "SHOW SHARDS has the other shards.")
	}
	return facts
}
