package diagnosis

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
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

	// The stalls of the last minute, apart from the longest, are a finding from notableStalls on. From severeStalls on they explain others.
	notableStalls = 1500 * time.Millisecond
	severeStalls  = 3 * time.Second
	// stallLasts is how long after a stall its cause is taken to persist.
	stallLasts = 20 * time.Second
)

func (all *findings) checkCrashes(d *cluster.Description, now time.Time) {
	byMember := map[string][]cluster.Crash{}
	for _, c := range d.Crashes {
		if now.Sub(c.Restarted) < slowCrashes {
			name := safetext.Line(c.Member)
			byMember[name] = append(byMember[name], c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byMember)) {
		crashes := byMember[name]
		first, last := crashes[0], crashes[len(crashes)-1]
		isRepeated := len(crashes) > 2 || len(crashes) == 2 && now.Sub(first.Restarted) < quickCrashes
		if !isRepeated {
			continue
		}
		f := all.add(ClientsWait, AboutFleet, "", "Member "+name+" keeps crashing or being killed, and is restarted each time")
		f.Kind = crashesKind + name
		if now.Sub(last.Restarted) >= quickCrashes {
			f.Urgency = Degraded
		}
		f.fact("%s (%s) has ended without a shutdown %d times in the last %s. Its clients lose their connections each time.",
			name, last.Address, len(crashes), prose.Duration(now.Sub(first.Restarted)))
		f.step("Take %s out of the load balancer, and find out what ends it. On its machine, read the kernel's log for the OOM killer, "+
			"and the log of the service or pod for a panic or a failed liveness probe.", name)
	}
}

// isAboutCrashes reports whether the members that have the finding are only witnesses. It travels because a new run knows of no crash.
func (f *Finding) isAboutCrashes() bool { return strings.HasPrefix(f.Kind, crashesKind) }

// checkAbsences takes over the finding about a missing member, which would come and go with it.
func (all *findings) checkAbsences(d *cluster.Description) {
	var unsteady []string
	isOtherMissing := d.Unknown > 0
	for i := range d.Members {
		m := &d.Members[i]
		if m.Absences > 1 && m.State != cluster.Left {
			unsteady = append(unsteady, m.Member)
		} else if m.State == cluster.Dead {
			isOtherMissing = true
		}
	}
	if unsteady == nil || 2*len(unsteady) > len(d.Members) { // If most seem to come and go, the fault is at this member.
		return
	}
	if !isOtherMissing {
		*all = slices.DeleteFunc(*all, func(f *Finding) bool { return isAboutMissing(f) && f.Urgency != CutOff })
	}
	who := listNames(unsteady)
	f := all.add(ClientsWait, AboutFleet, "", "The fleet keeps losing contact with "+who+": it is short of CPU or memory, or its network is unsteady")
	f.isSeenByAll = true
	f.fact("The same process has fallen silent, returned and fallen silent again, so it has not crashed. Do not DISMISS it.")
	f.step(`Take %s out of the load balancer. If its log says "the process stood still", check its machine for CPU throttling, `+
		"other busy processes and swapping. Otherwise check the network to its fleet port for TCP and UDP.", who)
	f.step("Put off planned switchovers until it is steady.")
}

// checkOutages reports a primary that is lost and found again repeatedly. It runs after checkErrors.
func (all *findings) checkOutages(sh *survey.Shard, s *survey.Survey) {
	var host string
	count := 0
	for i := range sh.Stories {
		outage := &sh.Stories[i]
		hasReturned := !outage.WasPlanned && outage.To.Host == outage.From.Host
		isOwnStall := slices.ContainsFunc(s.Delays, func(d standstill.Delay) bool {
			return d.Length > standstill.Limit && d.At.Sub(outage.Lost).Abs() < d.Length
		})
		isRecent := s.At.Sub(outage.Elected) < quickCrashes
		if hasReturned && isRecent && !isOwnStall {
			host = outage.To.Host
			count++
		}
	}
	if count < leastOutages {
		return
	}
	f := all.add(Degraded, AboutShards, sh.Name, "Shard "+sh.Name+" keeps losing its primary "+host+", which returns each time")
	f.fact("Writes have stopped %d times in the last %s. SHOW ELECTIONS has the reasons.", count, prose.Duration(quickCrashes))
	f.step("Read the log of %s for crashed server processes or restarts, and its kernel's log for the OOM killer. "+
		"If it has kept running, check the network to it. Promote nothing while it runs.", host)
	for _, symptom := range *all {
		isCurrentError := symptom.isOfErrors && symptom.Urgency != Past
		if isCurrentError && happenedIn(&sh.Stories[len(sh.Stories)-1], symptom.example) {
			f.outrank(symptom)
		}
	}
}

// checkStalls runs after the checks of pools and errors.
func (all *findings) checkStalls(s *survey.Survey) {
	var count int
	var total, longest, lastAge time.Duration
	for _, d := range s.Delays {
		lastAge = s.At.Sub(d.At)
		if lastAge < time.Minute {
			count++
			total += d.Length
			longest = max(longest, d.Length)
		}
	}
	if total-longest < notableStalls || lastAge >= stallLasts {
		return
	}
	f := all.add(Degraded, AboutPools, "", "This process keeps stalling: it is paused, or short of CPU or memory")
	f.fact("It stood still at least %d times in the last minute, once for %s or more. All its clients wait meanwhile.", count, prose.Duration(longest))
	f.step("Check this machine for CPU throttling (a container's limit), other busy processes, swapping, and pauses of the process or its virtual machine.")
	f.adviseToMoveClients(s)
	if total-longest >= severeStalls {
		all.putBeforeSymptoms(f)
		all.putBeforeOwnOutages(f, s)
	}
}

func (f *Finding) adviseToMoveClients(s *survey.Survey) {
	if hasStandIn(s.Fleet) {
		f.step("If the other members are not affected, take this member out of the load balancer meanwhile.")
	}
}
