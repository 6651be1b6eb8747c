package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/shard"
	"fencepost/actors/shard/story"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// This file reports what an operator should know although nothing is wrong. A notice has no steps.

func (all *findings) addNotice(headline string) *Finding {
	f := all.add(Planned, AboutFleet, "", headline)
	f.isSeenByAll = true
	return f
}

// hasStandIn reports whether another member can take this one's clients. d is nil without a fleet.
func hasStandIn(d *cluster.Description) bool {
	return d != nil && slices.ContainsFunc(d.Members, takesClients)
}

// stopsWithoutStandIn also holds if the other members are alive, but this one has found that none of them is ready.
func (c *check) stopsWithoutStandIn() bool {
	return c.IsDraining && (c.ServesAlone || !hasStandIn(c.Fleet))
}

// takesClients is false for this member itself.
func takesClients(m cluster.MemberRow) bool {
	return !m.Self && m.State == cluster.Alive && !m.Draining
}

// findShutdowns names the members that are leaving while others take their clients.
func findShutdowns(c *check) {
	draining := membersWhere(c.Fleet, func(m *cluster.MemberRow) bool {
		if m.Self {
			return c.IsDraining
		}
		return m.State == cluster.Alive && m.Draining
	})
	if draining == nil || c.stopsWithoutStandIn() {
		return
	}
	f := c.found.addNotice("A shutdown is under way on " + listNames(distinct(draining)))
	f.fact("That is part of a restart or an upgrade. Clients move to the other members.")
	f.fact("It can take drain_linger and drain_timeout. On that member's Unix socket, SHOW CLIENTS lists who is still connected.")
}

// findStoppedMembers reports a fleet below fleet_size whose absent members are known to write no more, and so are not missing.
func findStoppedMembers(c *check) {
	d := c.Fleet
	if d.Alive == 0 || d.Alive+len(missingMembers(d)) >= d.Size { // A member that has just started does not count itself yet.
		return
	}
	f := c.found.addNotice(fmt.Sprintf("The fleet has %d of %d members, because others have stopped", d.Alive, d.Size))
	if left := membersWhere(d, func(m *cluster.MemberRow) bool { return m.State == cluster.Left }); left != nil {
		f.fact("Lately stopped, crashed or dismissed: %s.", listNames(left))
	}
	f.fact("Unless that is part of a restart, start them again, or lower fleet_size.")
}

// findOlderVersions names the members whose silence says nothing. A member that is still arriving has no version.
func findOlderVersions(c *check) {
	older := membersWhere(c.Fleet, func(m *cluster.MemberRow) bool { return takesClients(*m) && !m.SharesFindings && m.Version != "" })
	if older != nil {
		f := c.found.addNotice("This diagnosis does not cover the older version on " + listNames(older))
		f.fact("That version does not share its findings. Run fencepost explain there to see how it is.")
	}
}

// calmSwitchover is for how long clients may wait for a switchover until it counts as an outage.
const calmSwitchover = 10 * time.Second

// findSwitchover reports a shard that lacks a primary only because of a switchover that goes well.
func findSwitchover(d shardDiagnosis) {
	isPlanned := d.View.Why == shard.WhySwitchover && d.View.Hint == "" && d.Held.Candidate == ""
	if !isPlanned || d.queue.Oldest >= calmSwitchover || len(d.LostCommits) > 0 {
		return
	}
	if slices.ContainsFunc(d.check.Errors.Failures, func(e senterrors.Entry) bool { return e.Shard == d.Name && e.At.After(d.View.Since) }) {
		return
	}
	f := d.check.add(Planned, AboutShards, d.Name, "A switchover of shard "+d.Name+" is under way")
	f.isSeenByAll = true
	f.fact("Writes wait, and continue on the new primary. They resume on the old one if the switchover fails.")
}

// oldPrimaryReturnsIn is the time that an operator or a cluster manager has after a switchover to start the old primary as a standby.
const oldPrimaryReturnsIn = time.Minute

// noteSwitchedOver says that the old primary is missing only because of a recent switchover.
func (d shardDiagnosis) noteSwitchedOver(move *story.Story) {
	f := d.add(Planned, "has switched over to "+move.To.Host)
	f.isSeenByAll = true
	f.names = []string{move.From.Host}
	f.fact("The old primary %s does not answer yet. It must return as a standby.", move.From.Host)
}

// findStandbysMove reports a standby that has had no time to follow a switchover.
func findStandbysMove(d shardDiagnosis) {
	move := lastMove(d.stories)
	isRecent := move != nil && move.WasPlanned && d.now.Sub(move.Elected) < calmSwitchover
	if isRecent && standbyHint(d.Row) != "" {
		f := d.add(Planned, "has switched over, and a standby does not follow the new primary yet")
		f.isSeenByAll = true
	}
}

// withoutPlannedEnds returns the routine errors, but for the sessions that a switchover has ended on purpose, such as those of listeners.
func withoutPlannedEnds(s *survey.Survey) []senterrors.Entry {
	var planned []*story.Story
	for _, sh := range s.Shards {
		for _, move := range sh.Stories {
			if move.WasPlanned {
				move.Elected = cmp.Or(move.Elected, s.At) // It may still be under way.
				planned = append(planned, &move)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(s.Errors.Routine), func(e senterrors.Entry) bool {
		return e.Code == pgerr.AdminShutdown && slices.ContainsFunc(planned, func(move *story.Story) bool { return happenedIn(move, &e) })
	})
}

// startTakes is the time in which a new member normally finds the others and its primaries.
const startTakes = 3 * time.Second

// findStart reports a new process that has merely not found everything yet. It names the shards in which nothing has failed so far.
func findStart(c *check) {
	isNewMember := c.Fleet != nil && isStarting(c.Fleet, c.At)
	if !isNewMember && !isStartingAlone(c.Survey) {
		return
	}
	var awaited []string
	for _, d := range c.shards {
		if d.awaitsFirstAnswers() {
			awaited = append(awaited, d.Name)
		}
	}
	if awaited != nil || isNewMember && len(missingMembers(c.Fleet)) > 0 {
		f := c.found.addNotice("This process is starting")
		f.names = awaited
		f.fact("It is looking for its primaries, and for any other members.")
	}
}

func isStarting(d *cluster.Description, now time.Time) bool {
	isOpening := !d.Ready && ownName(d) == ""
	return isOpening || isYoungerThan(d, startTakes, now)
}

func isYoungerThan(d *cluster.Description, age time.Duration, now time.Time) bool {
	return slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.Self && now.Sub(m.Since) < age })
}

// findOldDNSAnswer reports missing members while DNS may still give an answer from before they started. That is "no such name", only
// some addresses, or those of former pods. The findings of the shards keep the caution of a member that is cut off.
func findOldDNSAnswer(c *check) {
	d := c.Fleet
	if d.Unknown == 0 || !d.JoinsByName || !isYoungerThan(d, cluster.NamesSettleIn, c.At) {
		return
	}
	hasLostMember := slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.State == cluster.Dead })
	isRefused := slices.ContainsFunc(d.Obstacles, func(o cluster.Obstacle) bool { return o.Cause != cluster.NoAddress })
	if hasLostMember || isRefused {
		return
	}
	f := c.found.addNotice("This process is starting, and has not found " + prose.Count(d.Unknown, "other member") + " yet")
	f.fact("DNS may still give an old answer for the names in join. This note becomes a problem %s after the start.", prose.Duration(cluster.NamesSettleIn))
}

// isStartingAlone goes by the shards, because a process without a fleet has no row with the time of its start.
func isStartingAlone(s *survey.Survey) bool {
	isNew := func(sh survey.Shard) bool {
		return sh.Row != nil && sh.Row.Counts.Elections == 0 && s.At.Sub(sh.Row.View.Since) < startTakes
	}
	return s.Fleet == nil && slices.ContainsFunc(s.Shards, isNew)
}

// awaitsFirstAnswers counts standbys too, because the first answer of one does not show whether it follows the primary.
func (d shardDiagnosis) awaitsFirstAnswers() bool {
	hasFailed := slices.ContainsFunc(d.Hosts, func(h shard.HostRow) bool { return h.MonitorErr != "" })
	if hasFailed || d.View.Hint != "" || d.Held.Candidate != "" {
		return false
	}
	looksBad := func(h shard.HostRow) bool { return LeftBehind(h) || FarBehind(&h) || IsSilent(&h) }
	return !serves(d.Row) || d.lacksReplicas() || slices.ContainsFunc(d.Hosts, looksBad)
}
