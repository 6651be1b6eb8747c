package diagnosis

import (
	"cmp"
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
	takesClients := func(m cluster.MemberRow) bool { return !m.Self && m.State == cluster.Alive && !m.Draining }
	return d != nil && slices.ContainsFunc(d.Members, takesClients)
}

// noteMembers names the members that are leaving, and those whose silence says nothing.
func (all *findings) noteMembers(s *survey.Survey) {
	d := s.Fleet
	if d == nil || s.IsDraining && !hasStandIn(d) {
		return
	}
	var draining, older []string
	for i := range d.Members {
		m := &d.Members[i]
		switch {
		case m.Self && s.IsDraining:
			draining = append(draining, m.Member)
		case m.Self || m.State != cluster.Alive:
		case m.Draining:
			draining = append(draining, m.Member)
		case !m.SharesFindings && m.Version != "": // A member that is still arriving has no version.
			older = append(older, m.Member)
		}
	}
	if draining != nil {
		slices.Sort(draining)
		f := all.addNotice("A shutdown is under way on " + listNames(draining))
		f.isShutdown = s.IsDraining
		f.fact("That is part of a restart or an upgrade. Clients move to the other members.")
		f.fact("It can take drain_linger and drain_timeout. On that member's Unix socket, SHOW CLIENTS lists who is still connected.")
	}
	if older != nil {
		f := all.addNotice("This diagnosis does not cover the older version on " + listNames(older))
		f.fact("That version does not share its findings. Run fencepost explain there to see how it is.")
	}
}

// calmSwitchover is for how long clients may wait for a switchover until it counts as an outage.
const calmSwitchover = 10 * time.Second

// noteSwitchover reports whether the shard lacks a primary only because of a switchover that goes well, and then says so.
func (all *findings) noteSwitchover(sh *survey.Shard, s *survey.Survey) bool {
	r := sh.Row
	isPlanned := r.View.Why == shard.WhySwitchover && r.View.Hint == "" && r.Held.Candidate == ""
	if !isPlanned || sh.Queue.Oldest >= calmSwitchover || len(r.LostCommits) > 0 {
		return false
	}
	failsClients := slices.ContainsFunc(s.Errors.Failures, func(e senterrors.Entry) bool { return e.Shard == sh.Name && e.At.After(r.View.Since) })
	if failsClients {
		return false
	}
	f := all.addNotice("A switchover of shard " + sh.Name + " is under way")
	f.Shard = sh.Name
	f.Subject = AboutShards
	f.fact("Writes wait, and continue on the new primary. They resume on the old one if the switchover fails.")
	return true
}

// oldPrimaryReturnsIn is the time that an operator or a cluster manager has after a switchover to start the old primary as a standby.
const oldPrimaryReturnsIn = time.Minute

// noteSwitchedOver reports whether the old primary is missing only because of a recent switchover, and then says so.
func (d shardDiagnosis) noteSwitchedOver(move *story.Story) bool {
	if !move.WasPlanned || d.now.Sub(move.Elected) >= oldPrimaryReturnsIn {
		return false
	}
	f := d.add(Planned, "has switched over to "+move.To.Host)
	f.isSeenByAll = true
	f.fact("The old primary %s does not answer yet. It must return as a standby.", move.From.Host)
	return true
}

// noteStandbysMove reports whether the only hint is about a standby that has had no time to follow a switchover, and then says so.
func (d shardDiagnosis) noteStandbysMove(move *story.Story) bool {
	isRecent := move != nil && move.WasPlanned && d.now.Sub(move.Elected) < calmSwitchover
	if !isRecent || standbyHint(d.Row) == "" || Hint(d.Row) != standbyHint(d.Row) {
		return false
	}
	f := d.add(Planned, "has switched over, and a standby does not follow the new primary yet")
	f.isSeenByAll = true
	return true
}

// withoutPlannedEnds leaves out the sessions that a switchover has ended on purpose, such as those of listeners.
func withoutPlannedEnds(s *survey.Survey) senterrors.Recent {
	var planned []*story.Story
	for _, sh := range s.Shards {
		for _, move := range sh.Stories {
			if move.WasPlanned {
				move.Elected = cmp.Or(move.Elected, s.At) // It may still be under way.
				planned = append(planned, &move)
			}
		}
	}
	recent := s.Errors
	recent.Routine = slices.DeleteFunc(slices.Clone(recent.Routine), func(e senterrors.Entry) bool {
		return e.Code == pgerr.AdminShutdown && slices.ContainsFunc(planned, func(move *story.Story) bool { return happenedIn(move, &e) })
	})
	return recent
}

// startTakes is the time in which a new member normally finds the others and its primaries.
const startTakes = 3 * time.Second

// excuseStart replaces the findings about what a new process has merely not found yet. Anything that has failed stays.
func (all *findings) excuseStart(s *survey.Survey) {
	isNewMember := s.Fleet != nil && isStarting(s.Fleet, s.At)
	if !isNewMember && !isStartingAlone(s) {
		return
	}
	before := len(*all)
	*all = slices.DeleteFunc(*all, func(f *Finding) bool {
		isUntried := func(sh survey.Shard) bool { return sh.Name == f.Shard && awaitsFirstAnswers(sh.Row) }
		mayNeedAnswers := f.stopsShard || f.stopsReads // A standby's first answer does not show whether it follows the primary.
		return isAboutMissing(f) || mayNeedAnswers && slices.ContainsFunc(s.Shards, isUntried)
	})
	if len(*all) < before {
		all.addNotice("This process is starting").fact("It is looking for its primaries, and for any other members.")
	}
}

func isStarting(d *cluster.Description, now time.Time) bool {
	isOpening := !d.Ready && ownName(d) == ""
	return isOpening || isYoungerThan(d, startTakes, now)
}

func isYoungerThan(d *cluster.Description, age time.Duration, now time.Time) bool {
	return slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.Self && now.Sub(m.Since) < age })
}

// excuseCachedNames replaces the finding about missing members while DNS may still give an answer from before they started. That is
// "no such name", only some addresses, or those of former pods. The findings of the shards keep the caution of a member that is cut off.
func (all *findings) excuseCachedNames(d *cluster.Description, now time.Time) {
	i := slices.IndexFunc(*all, isAboutMissing)
	if i < 0 || !d.JoinsByName || !isYoungerThan(d, cluster.NamesSettleIn, now) {
		return
	}
	hasLostMember := slices.ContainsFunc(d.Members, func(m cluster.MemberRow) bool { return m.State == cluster.Dead })
	isRefused := slices.ContainsFunc(d.Obstacles, func(o cluster.Obstacle) bool { return o.Cause != cluster.NoAddress })
	if hasLostMember || isRefused {
		return
	}
	*all = slices.Delete(*all, i, i+1)
	f := all.addNotice("This process is starting, and has not found " + prose.Count(d.Unknown, "other member") + " yet")
	f.fact("DNS may still give an old answer for the names in join. This note becomes a problem %s after the start.", prose.Duration(cluster.NamesSettleIn))
}

// isStartingAlone goes by the shards, because a process without a fleet has no row with the time of its start.
func isStartingAlone(s *survey.Survey) bool {
	isNew := func(sh survey.Shard) bool {
		return sh.Row != nil && sh.Row.Counts.Elections == 0 && s.At.Sub(sh.Row.View.Since) < startTakes
	}
	return s.Fleet == nil && slices.ContainsFunc(s.Shards, isNew)
}

func awaitsFirstAnswers(r *shard.Row) bool {
	hasFailed := slices.ContainsFunc(r.Hosts, func(h shard.HostRow) bool { return h.MonitorErr != "" })
	return r.View.Hint == "" && r.Held.Candidate == "" && !hasFailed
}
