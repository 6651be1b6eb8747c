package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/shard/health"
	"fencepost/cluster"
)

// maxProblems bounds the members and the shards that a finding lists.
const maxProblems = 8

// checkFleet adds a finding if members are missing. d is nil without a fleet.
func (all *findings) checkFleet(d *cluster.Description, now time.Time) {
	if d == nil {
		return
	}
	var self string
	var silent, facts, ports []string
	for _, m := range d.Members {
		port := m.Address[strings.LastIndex(m.Address, ":")+1:]
		if port != m.Address && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
		switch {
		case m.Self:
			self = m.Member
		case m.State == cluster.Dead:
			silent = append(silent, m.Member)
			facts = append(facts, fmt.Sprintf("%s (%s) was last in contact %s ago.", m.Member, m.Address, prose.Duration(now.Sub(m.LastHeard))))
		}
	}
	missing := len(silent) + d.Unknown
	if missing == 0 {
		return
	}
	size := d.Alive + missing
	f := all.add(Degraded, AboutFleet, "", fmt.Sprintf("The fleet has %d of %d members", d.Alive, size))
	f.Kind = missingMembers
	f.isSeenByAll = true
	f.Facts = facts[:min(len(facts), maxProblems)]
	switch {
	case missing >= d.Alive:
		f.Urgency = CutOff
		f.Headline = fmt.Sprintf("This Fencepost process, %s, is cut off from the others, or they are down", self)
		f.fact("Each Fencepost process is a member of the fleet. This one is in contact with %d of %s. "+
			"It may miss a failover, and what it then writes to the old primary is lost.", d.Alive-1, prose.Count(size-1, "other member"))
		f.step("Run fencepost explain on another member. Do not promote a server or run FORGET because of what this member sees.")
		f.step("If the others work, take this member out of the load balancer. Stop it too, because its connected clients go on writing. If they are down, start them.")
		f.step("If the other members use a different primary, save the data of this member's primary before anything rewinds it.")
		f.step("Check the network between the members, for TCP and UDP on port %s. This member rejoins by itself.", strings.Join(ports, ", "))
	case len(silent) > 0:
		f.Headline += ": no answer from " + strings.Join(silent[:min(len(silent), maxProblems)], ", ")
		f.fact("A member is a Fencepost process. A silent one is down or cut off. If it is cut off, it may miss a failover and keep writing to the old primary.")
		f.step("Check whether it runs. If it does, take it out of the load balancer, and check the network to its fleet port for TCP and UDP.")
		f.step("Put off planned switchovers until it is back. If it is stopped for good, run DISMISS with its name on the console.")
	default:
		f.step("Start the missing members, or correct fleet_size. If they run, read the problems in SHOW FLEET.")
	}
}

// tellWritesIfCutOff begins the finding of a member that is cut off with where it sends writes.
func (all *findings) tellWritesIfCutOff(shards []survey.Shard) {
	i := slices.IndexFunc(*all, func(f *Finding) bool { return f.Urgency == CutOff })
	if i < 0 {
		return
	}
	var facts []string
	for _, s := range shards {
		switch {
		case s.Row == nil || ReplicasOnly(s.Row):
		case s.Row.View.Elected == "" || s.Row.State == health.Failover:
			facts = append(facts, fmt.Sprintf("It sends no writes to shard %s at the moment.", s.Name))
		default:
			facts = append(facts, fmt.Sprintf("It still sends the writes of shard %s to %s.", s.Name, s.Row.View.Elected))
		}
	}
	if len(facts) > maxProblems {
		facts = append(facts[:maxProblems], "SHOW SHARDS has the other shards.")
	}
	f := (*all)[i]
	f.Facts = slices.Concat(facts, f.Facts)
}
