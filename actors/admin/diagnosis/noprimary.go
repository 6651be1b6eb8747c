package diagnosis

import (
	"slices"

	"fencepost/actors/admin/prose"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// noPrimary advises a promotion only if nothing shows that the primary runs.
func (d shardDiagnosis) noPrimary(f *Finding) {
	f.fact("This process has had no server to write to for %s. Reason: %s.", prose.Duration(d.now.Sub(d.View.Since)), withoutJargon(whyNoPrimary(d.Row)))
	d.tellAddresses(f)
	if d.View.Hint != "" && !d.isCutOff && d.detour() == nil {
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
	hasCause := d.blameProbe(f, conjunction)
	d.quoteProbes(f)
	switch running := d.runningCandidate(); {
	case d.isCutOff, d.detour() != nil:
		f.step("Promote nothing until you have checked from another machine: the primary may be working for the other members.")
	case running != nil && running.Host == d.theirPrimary:
		f.step("Promote nothing: %s is the primary, and has just answered %s.", running.Host, listNames(d.reachedBy))
	case running != nil:
		f.step("Promote nothing until you have checked %s and read its log. It is running, and may be the primary.", running.Host)
	case len(d.reachedBy) > 0:
		f.fact("The primary has answered %s within the last few seconds.", listNames(d.reachedBy))
		f.step("Promote nothing. Check the network from this machine to the primary, and that the shard's hosts setting lists it.")
	case d.SignOfLife == shard.StandbyStreams:
		adviseWhileStandbyStreams(f)
	case d.SignOfLife != "":
		f.fact("The primary seems to be running: %s.", d.SignOfLife)
		f.step("Promote nothing. Check the network from this machine to the primary, and that the shard's hosts setting lists it.")
	case hasCause:
		f.step("Promote nothing: this error does not show that the primary is down.")
	default:
		d.adviseOnDeadPrimary(f)
		return
	}
	d.addHint(f)
	if len(d.Sources) > 0 {
		f.step("Check the cluster manager and SHOW SOURCES.")
	}
}

// whyNoPrimary is the view's reason. That of a shard's first view is a word that would explain nothing.
func whyNoPrimary(r *shard.Row) string {
	if r.View.Why == election.WhyStarted {
		return "no host has been confirmed as the primary yet"
	}
	return r.View.Why
}

func adviseWhileStandbyStreams(f *Finding) {
	f.fact("A standby still has its replication connection. So the primary is running, or it has died or frozen within the standby's wal_receiver_timeout (60 s by default).")
	f.step("Promote nothing yet. Check from another machine whether the primary runs.")
	f.step("If it runs, check its load, the network from this machine to it, and that the shard's hosts setting lists it.")
	f.step("If it is down, start it again if you can: that loses no commits. Once you are sure that it stays down, a failover need not wait for that timeout.")
}

func (d shardDiagnosis) adviseOnDeadPrimary(f *Finding) {
	switch {
	case d.View.Hint != "": // It is the first step already.
	case Hint(d.Row) != "":
		f.step("%s", Hint(d.Row))
	case len(d.Sources) > 0:
		f.step("Check the cluster manager and SHOW SOURCES. Promote only through the manager.")
	default:
		f.step("Check from another machine that the primary is down, and that no other server was promoted. Then start it again if you can: that loses no commits.")
		if slices.ContainsFunc(d.Hosts, func(h shard.HostRow) bool { return h.Last.Verdict == role.InRecovery && !h.Foreign }) {
			f.step("If it cannot be started, make sure that it stays stopped, keep its data, and promote a standby. Commits that the standby has not received will be missing. " +
				"Fencepost follows the promotion by itself.")
		}
	}
	d.nameBestStandby(f)
}

// candidates returns the hosts that may be the primary, the likeliest first.
func (d shardDiagnosis) candidates() []*shard.HostRow {
	var former, unseen, standbys []*shard.HostRow
	for i := range d.Hosts {
		switch h := &d.Hosts[i]; {
		case h.Role == election.Replica, h.Foreign, d.View.Elected != "" && !h.Elected:
		case d.wasPrimary(h):
			former = append(former, h)
		case h.Last.Asked.IsZero():
			unseen = append(unseen, h)
		case refusesProbe(h): // It may have been promoted unseen.
			standbys = append(standbys, h)
		}
	}
	if len(former) > 0 { // Then a host that never ran is not the cause.
		unseen = slices.DeleteFunc(unseen, func(h *shard.HostRow) bool { return !refusesProbe(h) })
	}
	return slices.Concat(former, unseen, standbys)
}

func (d shardDiagnosis) wasPrimary(h *shard.HostRow) bool {
	return h.Last.Verdict.OutOfRecovery() && h.Last.Timeline >= d.Floor.Timeline
}

// runningCandidate returns a host that answers and may be the primary, or nil.
func (d shardDiagnosis) runningCandidate() *shard.HostRow {
	for _, h := range d.candidates() {
		stillAnswers := d.wasPrimary(h) && !IsSilent(h) && !h.Late
		if stillAnswers || refusesProbe(h) || h.Monitor == monitor.Starting {
			return h
		}
	}
	return nil
}
