package diagnosis

import (
	"slices"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// adviseOnNoPrimary adds the facts and steps for a shard without a primary. It advises a promotion only if nothing indicates that the
// primary is still running.
func (d shardDiagnosis) adviseOnNoPrimary(f *Finding) {
	f.addFact("This process has had no server to write to for %s. Reason: %s.", humanize.Duration(d.now.Sub(d.View.Since)), withoutJargon(whyNoPrimary(d.Row)))
	d.addHostAddressesFact(f)
	if d.View.Hint != "" && !d.isCutOff && d.redirectToOtherMembers() == nil {
		d.addHint(f)
	}
	conjunction := ", and "
	if d.isPrimaryFull() {
		f.Headline = "Shard " + d.Name + " cannot use its primary"
		conjunction = ", because "
	}
	if d.View.FindsAnotherCluster {
		f.Headline += ", because its servers belong to another cluster than before"
	}
	hasCause := d.addProbeFailureAsCause(f, conjunction)
	d.addProbeErrorFacts(f)
	switch running := d.runningCandidate(); {
	case d.isCutOff, d.redirectToOtherMembers() != nil:
		f.addStep("Promote nothing until you have checked from another machine: the primary may be working for the other members.")
	case running != nil && running.Host == d.primaryOfOtherMembers:
		f.addStep("Promote nothing: %s is the primary, and has just answered %s.", running.Host, listNames(d.membersReachingPrimary))
	case running != nil:
		f.addStep("Promote nothing until you have checked %s and read its log. It is running, and may be the primary.", running.Host)
	case len(d.membersReachingPrimary) > 0:
		f.addFact("The primary has answered %s within the last few seconds.", listNames(d.membersReachingPrimary))
		f.addStep("Promote nothing. Check the network from this machine to the primary, and that the shard's hosts setting lists it.")
	case d.SignOfLife == shard.SignStandbyStillStreaming:
		adviseWhileStandbyStreams(f)
	case d.SignOfLife != "":
		f.addFact("The primary seems to be running: %s.", d.SignOfLife)
		f.addStep("Promote nothing. Check the network from this machine to the primary, and that the shard's hosts setting lists it.")
	case hasCause:
		f.addStep("Promote nothing: this error does not show that the primary is down.")
	default:
		d.adviseOnDeadPrimary(f)
		return
	}
	d.addHint(f)
	if len(d.Sources) > 0 {
		f.addStep("Check the cluster manager and SHOW SOURCES.")
	}
}

// whyNoPrimary returns the view's reason for having no primary. It replaces the reason of a shard's first view, election.WhyStarted, which
// would explain nothing to an operator.
func whyNoPrimary(r *shard.Row) string {
	if r.View.Why == election.WhyStarted {
		return "no host has been confirmed as the primary yet"
	}
	return r.View.Why
}

func adviseWhileStandbyStreams(f *Finding) {
	f.addFact("A standby still has its replication connection. So the primary is running, or it has died or frozen within the standby's wal_receiver_timeout (60 s by default).")
	f.addStep("Promote nothing yet. Check from another machine whether the primary runs.")
	f.addStep("If it runs, check its load, the network from this machine to it, and that the shard's hosts setting lists it.")
	f.addStep("If it is down, start it again if you can: that loses no commits. Once you are sure that it stays down, a failover need not wait for that timeout.")
}

func (d shardDiagnosis) adviseOnDeadPrimary(f *Finding) {
	switch {
	case d.View.Hint != "": // The view's hint is already the first step.
	case ShardOperatorHint(d.Row) != "":
		f.addStep("%s", ShardOperatorHint(d.Row))
	case len(d.Sources) > 0:
		f.addStep("Check the cluster manager and SHOW SOURCES. Promote only through the manager.")
	default:
		f.addStep("Check from another machine that the primary is down, and that no other server was promoted. Then start it again if you can: that loses no commits.")
		if slices.ContainsFunc(d.Hosts, func(h shard.HostRow) bool { return h.Last.Verdict == role.InRecovery && !h.Foreign }) {
			f.addStep("If it cannot be started, make sure that it stays stopped, keep its data, and promote a standby. Commits that the standby has not received will be missing. " +
				"Fencepost follows the promotion by itself.")
		}
	}
	d.nameBestStandby(f)
}

// primaryCandidates returns the hosts that may be the primary, the likeliest first.
func (d shardDiagnosis) primaryCandidates() []*shard.HostRow {
	var former, unseen, standbys []*shard.HostRow
	for i := range d.Hosts {
		switch h := &d.Hosts[i]; {
		case h.Role == election.RoleReplica, h.Foreign, d.View.Elected != "" && !h.Elected:
		case d.wasPrimary(h):
			former = append(former, h)
		case h.Last.Asked.IsZero():
			unseen = append(unseen, h)
		case refusesMonitorLogin(h): // The host may have been promoted without the monitor seeing it.
			standbys = append(standbys, h)
		}
	}
	if len(former) > 0 { // If a former primary is known, a host that never answered counts only if it is running.
		unseen = slices.DeleteFunc(unseen, func(h *shard.HostRow) bool { return !refusesMonitorLogin(h) })
	}
	return slices.Concat(former, unseen, standbys)
}

func (d shardDiagnosis) wasPrimary(h *shard.HostRow) bool {
	return h.Last.Verdict.OutOfRecovery() && h.Last.Timeline >= d.Floor.Timeline
}

// runningCandidate returns a host that answers and may be the primary, or nil.
func (d shardDiagnosis) runningCandidate() *shard.HostRow {
	for _, h := range d.primaryCandidates() {
		stillAnswers := d.wasPrimary(h) && !IsHostUnresponsive(h) && !h.Late
		if stillAnswers || refusesMonitorLogin(h) || h.Monitor == monitor.Starting {
			return h
		}
	}
	return nil
}
