package diagnosis

import (
	"maps"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/cluster"
	"fencepost/internal/safetext"
)

// This file reports members that keep crashing or stalling. Each looks healthy in between, and a single event that is over is no finding.

const (
	// Two crashes within quickCrashes are a finding, and so are three within slowCrashes.
	quickCrashes = 2 * time.Minute
	slowCrashes  = 15 * time.Minute
	crashesKind  = "crashes of "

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
	}
}

func (f *Finding) adviseToMoveClients(s *survey.Survey) {
	if hasStandIn(s.Fleet) {
		f.step("If the other members are not affected, take this member out of the load balancer meanwhile.")
	}
}

const causeComesFirst = "This may only follow from the trouble with this member's network or machine. Take the next steps only if it outlasts that."

// putBeforeSymptoms ranks a cause before the queues and errors of its shard, or of the whole process, by counting their clients as its own.
func (all *findings) putBeforeSymptoms(cause *Finding) {
	cause.Urgency = ClientsWait
	for _, f := range *all {
		isInScope := cause.Shard == "" || cause.Shard == f.Shard
		if f == cause || !isInScope {
			continue
		}
		cause.clients += f.clients + 1
		if f.queue != (lane.PoolKey{}) && !slices.Contains(f.Steps, causeComesFirst) {
			f.Steps = slices.Insert(f.Steps, 0, causeComesFirst)
		}
	}
}
