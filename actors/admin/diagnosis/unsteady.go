package diagnosis

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/cluster"
	"fencepost/internal/safetext"
	"fencepost/internal/standstill"
)

// This file reports members and servers that keep failing. Each looks healthy in between, and a single event that is over is no finding.

const (
	// Two crashes within quickCrashes are a finding, and so are three within slowCrashes.
	quickCrashes = 2 * time.Minute
	slowCrashes  = 15 * time.Minute
	crashesKind  = "crashes of "
	// leastOutages of a primary within quickCrashes are a finding. Two are routine: a restart for a setting, and one to correct it.
	leastOutages = 3

	// The stalls of the last minute, apart from the longest, are a finding from notableStalls on. From severeStalls on they come before others.
	notableStalls = 1500 * time.Millisecond
	severeStalls  = 3 * time.Second
	// stallLasts is how long after a stall its cause is taken to persist.
	stallLasts = 20 * time.Second
	// everyClient ranks a finding before all that concern only some clients.
	everyClient = 1 << 20
)

func findCrashes(run *check) {
	byMember := map[string][]cluster.Crash{}
	for _, c := range run.Fleet.Crashes {
		if run.At.Sub(c.Restarted) < slowCrashes {
			name := safetext.Line(c.Member)
			byMember[name] = append(byMember[name], c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byMember)) {
		crashes := byMember[name]
		first, last := crashes[0], crashes[len(crashes)-1]
		isRepeated := len(crashes) > 2 || len(crashes) == 2 && run.At.Sub(first.Restarted) < quickCrashes
		if !isRepeated {
			continue
		}
		f := run.add(ClientsWait, AboutFleet, "", "Member "+name+" keeps crashing or being killed, and is restarted each time")
		f.key = crashesKind + name
		if run.At.Sub(last.Restarted) >= quickCrashes {
			f.Urgency = Degraded
		}
		f.fact("%s (%s) has ended without a shutdown %d times in the last %s. Its clients lose their connections each time.",
			name, last.Address, len(crashes), prose.Duration(run.At.Sub(first.Restarted)))
		f.step("Take %s out of the load balancer, and find out what ends it. On its machine, read the kernel's log for the OOM killer, "+
			"and the log of the service or pod for a panic or a failed liveness probe.", name)
	}
}

// isAboutCrashes reports whether the members that have the finding are only witnesses. It travels because a new run knows of no crash.
func (f *Finding) isAboutCrashes() bool { return strings.HasPrefix(f.key, crashesKind) }

// findAbsences reports members that keep falling silent. The finding about a missing member would come and go with them.
func findAbsences(c *check) {
	d := c.Fleet
	unsteady := membersWhere(d, func(m *cluster.MemberRow) bool { return m.Absences > 1 && m.State != cluster.Left })
	if unsteady == nil || 2*len(unsteady) > len(d.Members) { // If most seem to come and go, the fault is at this member.
		return
	}
	who := listNames(unsteady)
	f := c.add(ClientsWait, AboutFleet, "", "The fleet keeps losing contact with "+who+": it is short of CPU or memory, or its network is unsteady")
	f.isSeenByAll = true
	f.names = unsteady
	f.fact("The same process has fallen silent, returned and fallen silent again, so it has not crashed. Do not DISMISS it.")
	f.step(`Take %s out of the load balancer. If its log says "the process stood still", check its machine for CPU throttling, `+
		"other busy processes and swapping. Otherwise check the network to its fleet port for TCP and UDP.", who)
	f.step("Put off planned switchovers until it is steady.")
}

// findOutages reports a primary that is lost and found again repeatedly.
func findOutages(d shardDiagnosis) {
	var host string
	count := 0
	for i := range d.stories {
		outage := &d.stories[i]
		hasReturned := !outage.WasPlanned && outage.To.Host == outage.From.Host
		isOwnStall := slices.ContainsFunc(d.check.Delays, func(delay standstill.Delay) bool {
			return delay.Length > standstill.Limit && delay.At.Sub(outage.Lost).Abs() < delay.Length
		})
		isRecent := d.now.Sub(outage.Elected) < quickCrashes
		if hasReturned && isRecent && !isOwnStall {
			host = outage.To.Host
			count++
		}
	}
	if count < leastOutages {
		return
	}
	f := d.add(Degraded, "keeps losing its primary "+host+", which returns each time")
	f.fact("Writes have stopped %d times in the last %s. SHOW ELECTIONS has the reasons.", count, prose.Duration(quickCrashes))
	f.step("Read the log of %s for crashed server processes or restarts, and its kernel's log for the OOM killer. "+
		"If it has kept running, check the network to it. Promote nothing while it runs.", host)
	f.during = &d.stories[len(d.stories)-1]
}

func findStalls(c *check) {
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
	if total-longest < notableStalls || lastAge >= stallLasts {
		return
	}
	f := c.add(Degraded, AboutPools, "", "This process keeps stalling: it is paused, or short of CPU or memory")
	f.fact("It stood still at least %d times in the last minute, once for %s or more. All its clients wait meanwhile.", count, prose.Duration(longest))
	f.step("Check this machine for CPU throttling (a container's limit), other busy processes, swapping, and pauses of the process or its virtual machine.")
	if hasStandIn(c.Fleet) {
		f.step("If the other members are not affected, take this member out of the load balancer meanwhile.")
	}
	if total-longest < severeStalls {
		return
	}
	f.fact("Its queues and errors may only follow from this. Take their steps only if they outlast it.")
	f.clients = everyClient
	f.Urgency = ClientsWait
	if slices.ContainsFunc(c.shards, shardDiagnosis.mayLackPrimaryByStall) {
		f.Urgency = LostRoute
	}
}

// mayLackPrimaryByStall reports whether this member lacks a primary that works for the others, or that is only being checked again.
func (d shardDiagnosis) mayLackPrimaryByStall() bool {
	return d.lacksPrimary() && (d.reachedBy != nil || d.View.StoodStill)
}
