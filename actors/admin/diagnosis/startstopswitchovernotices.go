package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/shard"
	"fencepost/actors/shard/story"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

// This file reports what an operator should know although nothing is wrong. These notices have no steps.

func (all *findings) addNotice(headline string) *Finding {
	f := all.add(UrgencyInformational, SectionFleet, "", headline)
	f.isSeenByAllMembers = true
	return f
}

// otherMemberTakesClients reports whether another member can take this one's clients. d is nil without a fleet.
func otherMemberTakesClients(d *cluster.Description) bool {
	return d != nil && slices.ContainsFunc(d.Members, isOtherServingMember)
}

// drainsWithoutReplacement reports whether this process is draining while no other member can take its clients. That includes the case that
// other members are alive, but this one has found that none of them is ready.
func (c *ruleRun) drainsWithoutReplacement() bool {
	return c.IsDraining && (c.ServesAlone || !otherMemberTakesClients(c.Fleet))
}

// isOtherServingMember reports whether m is another member that is alive and not draining.
func isOtherServingMember(m cluster.MemberRow) bool {
	return !m.Self && m.State == cluster.Alive && !m.Draining
}

// findShutdowns adds a notice that names the members that are shutting down while other members take their clients.
func findShutdowns(c *ruleRun) {
	draining := membersWhere(c.Fleet, func(m *cluster.MemberRow) bool {
		if m.Self {
			return c.IsDraining
		}
		return m.State == cluster.Alive && m.Draining
	})
	if draining == nil || c.drainsWithoutReplacement() {
		return
	}
	f := c.found.addNotice("A shutdown is under way on " + listNames(sortedUnique(draining)))
	f.addFact("That is part of a restart or an upgrade. Clients move to the other members.")
	f.addFact("It can take drain_linger and drain_timeout. On that member's Unix socket, SHOW CLIENTS lists who is still connected.")
}

// findStoppedMembers adds a notice if the fleet is smaller than fleet_size because members have stopped. Those members are known to write
// no more, so they do not count as missing.
func findStoppedMembers(c *ruleRun) {
	d := c.Fleet
	if d.Alive == 0 || d.Alive+len(missingMembers(d)) >= d.Size { // A member that has just started does not count itself yet.
		return
	}
	f := c.found.addNotice(fmt.Sprintf("The fleet has %d of %d members, because others have stopped", d.Alive, d.Size))
	if left := membersWhere(d, func(m *cluster.MemberRow) bool { return m.State == cluster.Left }); left != nil {
		f.addFact("Lately stopped, crashed or dismissed: %s.", listNames(left))
	}
	f.addFact("Unless that is part of a restart, start them again, or lower fleet_size.")
}

// switchoverGracePeriod is how long clients may wait for a switchover before it counts as an outage. It is also how long a standby may take
// to follow the new primary before that counts as a problem.
const switchoverGracePeriod = 10 * time.Second

// findSwitchover adds a notice for a shard that lacks a primary only because of a switchover that is going well.
func findSwitchover(d shardDiagnosis) {
	isPlanned := d.View.Why == shard.WhySwitchover && d.View.Hint == "" && d.Held.Candidate == ""
	if !isPlanned || d.queue.Oldest >= switchoverGracePeriod || len(d.LostCommits) > 0 {
		return
	}
	if slices.ContainsFunc(d.run.Errors.Failures, func(e senterrors.Entry) bool { return e.Shard == d.Name && e.At.After(d.View.Since) }) {
		return
	}
	f := d.run.addFinding(UrgencyInformational, SectionShards, d.Name, "A switchover of shard "+d.Name+" is under way")
	f.isSeenByAllMembers = true
	f.addFact("Writes wait, and continue on the new primary. They resume on the old one if the switchover fails.")
}

// oldPrimaryReturnGrace is the time that an operator or a cluster manager has after a switchover to start the old primary as a standby.
const oldPrimaryReturnGrace = time.Minute

// noteSwitchedOver adds a notice that the old primary is missing only because of a recent switchover.
func (d shardDiagnosis) noteSwitchedOver(move *story.Story) {
	f := d.addFinding(UrgencyInformational, "has switched over to "+move.To.Host)
	f.isSeenByAllMembers = true
	f.affectedNames = []string{move.From.Host}
	f.addFact("The old primary %s does not answer yet. It must return as a standby.", move.From.Host)
}

// findStandbyNotYetFollowing adds a notice for a standby that has not had time to follow the new primary after a switchover.
func findStandbyNotYetFollowing(d shardDiagnosis) {
	move := lastPrimaryChange(d.stories)
	isRecent := move != nil && move.WasPlanned && d.now.Sub(move.Elected) < switchoverGracePeriod
	if isRecent && leftBehindStandbyHint(d.Row) != "" {
		f := d.addFinding(UrgencyInformational, "has switched over, and a standby does not follow the new primary yet")
		f.isSeenByAllMembers = true
	}
}

// routineErrorsExceptSwitchovers returns the snapshot's routine errors. It omits the errors of sessions that a switchover has ended on
// purpose, such as sessions that use LISTEN.
func routineErrorsExceptSwitchovers(s *introspect.Snapshot) []senterrors.Entry {
	var planned []*story.Story
	for _, sh := range s.Shards {
		for _, move := range sh.Stories {
			if move.WasPlanned {
				move.Elected = cmp.Or(move.Elected, s.At) // The switchover may still be under way.
				planned = append(planned, &move)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(s.Errors.Routine), func(e senterrors.Entry) bool {
		return e.Code == pgerr.AdminShutdown && slices.ContainsFunc(planned, func(move *story.Story) bool { return errorDuringFailover(move, &e) })
	})
}

// startupGracePeriod is the time in which a new member normally finds the other members and its primaries.
const startupGracePeriod = 3 * time.Second

// findStartupInProgress adds a notice for a new process that has merely not found all its servers and members yet. The notice's
// affectedNames are the shards that still await their first answers, and in which nothing has failed so far.
func findStartupInProgress(c *ruleRun) {
	isNewMember := c.Fleet != nil && isStarting(c.Fleet, c.At)
	if !isNewMember && !isStartingWithoutFleet(c.Snapshot) {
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
		f.affectedNames = awaited
		f.addFact("It is looking for its primaries, and for any other members.")
	}
}

func isStarting(d *cluster.Description, now time.Time) bool {
	isOpening := !d.Ready && ownMemberName(d) == ""
	return isOpening || ownUptimeIsBelow(d, startupGracePeriod, now)
}

func ownUptimeIsBelow(d *cluster.Description, age time.Duration, now time.Time) bool {
	return slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.Self && now.Sub(m.Since) < age })
}

// findOldDNSAnswer adds a notice for missing members while DNS may still give an answer from before those members started. Such an answer
// can be "no such name", only some of the addresses, or the addresses of former pods. The findings about shards stay as cautious as for any
// member that is cut off.
func findOldDNSAnswer(c *ruleRun) {
	d := c.Fleet
	if d.Unknown == 0 || !d.JoinsByName || !ownUptimeIsBelow(d, cluster.NamesSettleIn, c.At) {
		return
	}
	hasLostMember := slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.State == cluster.Dead })
	isRefused := slices.ContainsFunc(d.Obstacles, func(o cluster.JoinFailure) bool { return o.Cause != cluster.CauseUnresolvedName })
	if hasLostMember || isRefused {
		return
	}
	f := c.found.addNotice("This process is starting, and has not found " + humanize.CountWithNoun(d.Unknown, "other member") + " yet")
	f.addFact("DNS may still give an old answer for the names in join. This note becomes a problem %s after the start.", humanize.Duration(cluster.NamesSettleIn))
}

// isStartingWithoutFleet reports whether a process without a fleet has only just started. It infers this from the shards, because such a
// process has no member row with its start time.
func isStartingWithoutFleet(s *introspect.Snapshot) bool {
	isNew := func(sh introspect.ShardStatus) bool {
		return sh.Row != nil && sh.Row.Counts.Elections == 0 && s.At.Sub(sh.Row.View.Since) < startupGracePeriod
	}
	return s.Fleet == nil && slices.ContainsFunc(s.Shards, isNew)
}

// awaitsFirstAnswers reports whether the shard does not look healthy yet, although nothing has failed. Standbys count too, because a
// standby's first answer does not show whether it follows the primary.
func (d shardDiagnosis) awaitsFirstAnswers() bool {
	hasFailed := slices.ContainsFunc(d.Hosts, func(h shard.HostRow) bool { return h.MonitorErr != "" })
	if hasFailed || d.View.Hint != "" || d.Held.Candidate != "" {
		return false
	}
	looksBad := func(h shard.HostRow) bool {
		return IsStandbyNotFollowing(h) || IsStandbyFarBehind(&h) || IsHostUnresponsive(&h)
	}
	return !canServeClients(d.Row) || d.lacksReplicas() || slices.ContainsFunc(d.Hosts, looksBad)
}
