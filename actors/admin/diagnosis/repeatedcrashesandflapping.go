package diagnosis

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/cluster"
	"fencepost/internal/safetext"
	"fencepost/internal/standstill"
)

// This file reports members and servers that keep failing. They look healthy between the failures, and a single failure that is over
// produces no finding.

const (
	// Two crashes within shortCrashWindow are a finding, and so are three within longCrashWindow.
	shortCrashWindow = 2 * time.Minute
	longCrashWindow  = 15 * time.Minute
	crashesKeyPrefix = "crashes of "
	// minRepeatedOutages is how many outages of a primary within shortCrashWindow make a finding. Two are routine: a restart for a setting,
	// and another to correct it.
	minRepeatedOutages = 3

	// These thresholds apply to the total length of the process's stalls in the last minute, not counting the longest stall. From
	// notableStallTotal on, the stalls are a finding. From severeStallTotal on, that finding is ranked before others.
	notableStallTotal = 1500 * time.Millisecond
	severeStallTotal  = 3 * time.Second
	// recentStallWindow is how long after a stall its cause is taken to persist.
	recentStallWindow = 20 * time.Second
	// allClientsWeight is a value for Finding.affectedClients. It ranks a finding before all equally urgent findings that concern only some
	// clients.
	allClientsWeight = 1 << 20
)

func findRepeatedCrashes(run *ruleRun) {
	byMember := map[string][]cluster.MemberCrash{}
	for _, c := range run.Fleet.Crashes {
		if run.At.Sub(c.Restarted) < longCrashWindow {
			name := safetext.SanitizeLine(c.Member)
			byMember[name] = append(byMember[name], c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byMember)) {
		crashes := byMember[name]
		first, last := crashes[0], crashes[len(crashes)-1]
		isRepeated := len(crashes) > 2 || len(crashes) == 2 && run.At.Sub(first.Restarted) < shortCrashWindow
		if !isRepeated {
			continue
		}
		f := run.addFinding(UrgencyClientsWait, SectionFleet, "", "Member "+name+" keeps crashing or being killed, and is restarted each time")
		f.mergeKey = crashesKeyPrefix + name
		if run.At.Sub(last.Restarted) >= shortCrashWindow {
			f.Urgency = UrgencyDegraded
		}
		f.addFact("%s (%s) has ended without a shutdown %d times in the last %s. Its clients lose their connections each time.",
			name, last.Address, len(crashes), humanize.Duration(run.At.Sub(first.Restarted)))
		f.addStep("Take %s out of the load balancer, and find out what ends it. On its machine, read the kernel's log for the OOM killer, "+
			"and the log of the service or pod for a panic or a failed liveness probe.", name)
	}
}

// isAboutCrashes reports whether the finding is about a member's repeated crashes. Such a finding is made by the members that witnessed the
// crashes. They send it to the others, because a restarted process does not know of earlier crashes.
func (f *Finding) isAboutCrashes() bool { return strings.HasPrefix(f.mergeKey, crashesKeyPrefix) }

// findFlappingMembers reports members that repeatedly stop answering. Without this rule, only the finding about a missing member would
// appear, and it would vanish each time the member returns.
func findFlappingMembers(c *ruleRun) {
	d := c.Fleet
	unsteady := membersWhere(d, func(m *cluster.MemberRow) bool { return m.Absences > 1 && m.State != cluster.Left })
	if unsteady == nil || 2*len(unsteady) > len(d.Members) { // If most members seem to come and go, the fault is at this member.
		return
	}
	who := listNames(unsteady)
	f := c.addFinding(UrgencyClientsWait, SectionFleet, "", "The fleet keeps losing contact with "+who+": it is short of CPU or memory, or its network is unsteady")
	f.isSeenByAllMembers = true
	f.affectedNames = unsteady
	f.addFact("The same process has fallen silent, returned and fallen silent again, so it has not crashed. Do not DISMISS it.")
	f.addStep(`Take %s out of the load balancer. If its log says "the process stood still", check its machine for CPU throttling, `+
		"other busy processes and swapping. Otherwise check the network to its fleet port for TCP and UDP.", who)
	f.addStep("Put off planned switchovers until it is steady.")
}

// findFlappingPrimary reports a primary that is lost and found again repeatedly.
func findFlappingPrimary(d shardDiagnosis) {
	var host string
	count := 0
	for i := range d.stories {
		outage := &d.stories[i]
		hasReturned := !outage.WasPlanned && outage.To.Host == outage.From.Host
		isOwnStall := slices.ContainsFunc(d.run.Delays, func(delay standstill.SchedulingDelay) bool {
			return delay.Length > standstill.Limit && delay.At.Sub(outage.Lost).Abs() < delay.Length
		})
		isRecent := d.now.Sub(outage.Elected) < shortCrashWindow
		if hasReturned && isRecent && !isOwnStall {
			host = outage.To.Host
			count++
		}
	}
	if count < minRepeatedOutages {
		return
	}
	f := d.addFinding(UrgencyDegraded, "keeps losing its primary "+host+", which returns each time")
	f.addFact("Writes have stopped %d times in the last %s. SHOW ELECTIONS has the reasons.", count, humanize.Duration(shortCrashWindow))
	f.addStep("Read the log of %s for crashed server processes or restarts, and its kernel's log for the OOM killer. "+
		"If it has kept running, check the network to it. Promote nothing while it runs.", host)
	f.relatedFailover = &d.stories[len(d.stories)-1]
}

func findProcessStalls(c *ruleRun) {
	var count int
	var total, longest, lastAge time.Duration
	for _, d := range c.Delays {
		lastAge = c.At.Sub(d.At)
		if lastAge < time.Minute {
			count++
			total += d.Length
			longest = max(longest, d.Length)
		}
	}
	if total-longest < notableStallTotal || lastAge >= recentStallWindow {
		return
	}
	f := c.addFinding(UrgencyDegraded, SectionPools, "", "This process keeps stalling: it is paused, or short of CPU or memory")
	f.addFact("It stood still at least %d times in the last minute, once for %s or more. All its clients wait meanwhile.", count, humanize.Duration(longest))
	f.addStep("Check this machine for CPU throttling (a container's limit), other busy processes, swapping, and pauses of the process or its virtual machine.")
	if otherMemberTakesClients(c.Fleet) {
		f.addStep("If the other members are not affected, take this member out of the load balancer meanwhile.")
	}
	if total-longest < severeStallTotal {
		return
	}
	f.addFact("Its queues and errors may only follow from this. Take their steps only if they outlast it.")
	f.affectedClients = allClientsWeight
	f.Urgency = UrgencyClientsWait
	if slices.ContainsFunc(c.shards, shardDiagnosis.mayLackPrimaryByStall) {
		f.Urgency = UrgencyNoRouteToPrimary
	}
}

// mayLackPrimaryByStall reports whether a stall of this process may be why the shard has no primary here. That is so if the primary answers
// other members, or if the hosts have not been probed again since a stall.
func (d shardDiagnosis) mayLackPrimaryByStall() bool {
	return d.lacksPrimary() && (d.membersReachingPrimary != nil || d.View.StoodStill)
}
