package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane/pool"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/story"
	"fencepost/cluster/readiness"
	"fencepost/internal/role"
)

// A standby counts as far behind once its lag reaches either of these limits, even if the settings allow more. The time limit is the same
// as in the alert FencepostStandbyLags.
const (
	farBehindTime  = 30 * time.Second
	farBehindBytes = 1 << 30
)

// shardDiagnosis holds one shard's state for the rules that diagnose that shard.
type shardDiagnosis struct {
	*shard.Row
	run     *ruleRun
	now     time.Time
	stories []story.Story
	queue   introspect.ShardQueue
	// isCutOff is set if this member is in contact with too little of its fleet to know that a server is down.
	isCutOff bool
	// membersReachingPrimary are the other members that have just had an answer from the primary.
	membersReachingPrimary []string
	// primaryOfOtherMembers is the address at which membersReachingPrimary reach the primary.
	primaryOfOtherMembers role.Host
}

// readShards returns a shardDiagnosis for each shard in the snapshot. It leaves out shards that have not answered, because
// findUnresponsiveActors reports them.
func readShards(s *introspect.Snapshot) (all []shardDiagnosis) {
	cutOff := isCutOff(s.Fleet)
	for i := range s.Shards {
		if sh := &s.Shards[i]; sh.Row != nil {
			d := shardDiagnosis{Row: sh.Row, now: s.At, stories: sh.Stories, queue: sh.Queue, isCutOff: cutOff}
			d.membersReachingPrimary, d.primaryOfOtherMembers = primarySeenByOtherMembers(s, sh)
			all = append(all, d)
		}
	}
	return all
}

func eachShard(find func(shardDiagnosis)) func(*ruleRun) {
	return func(c *ruleRun) {
		for _, d := range c.shards {
			d.run = c
			find(d)
		}
	}
}

func eachHost(find func(shardDiagnosis, *shard.HostRow)) func(*ruleRun) {
	return eachShard(func(d shardDiagnosis) {
		for i := range d.Hosts {
			find(d, &d.Hosts[i])
		}
	})
}

// shardRow returns nil for a shard that is unknown or has not answered.
func (c *ruleRun) shardRow(name string) *shard.Row {
	if at := slices.IndexFunc(c.shards, func(d shardDiagnosis) bool { return d.Name == name }); at >= 0 {
		return c.shards[at].Row
	}
	return nil
}

func (d shardDiagnosis) addFinding(urgency Urgency, predicate string) *Finding {
	return d.run.addFinding(urgency, SectionShards, d.Name, "Shard "+d.Name+" "+predicate)
}

// addBlockingFinding is addFinding for a problem that keeps all clients of the shard waiting. It also counts the affected clients.
func (d shardDiagnosis) addBlockingFinding(urgency Urgency, predicate string) *Finding {
	f := d.addFinding(urgency, predicate)
	for _, p := range d.run.Pools {
		if p.Spec != nil && p.Spec.Shard == d.Name {
			f.affectedClients += p.Stall.Clients + p.Servers[pool.Leased]
		}
	}
	return f
}

// canServeClients reports whether a shard has a healthy primary that is not in doubt, or needs no primary because it has only replicas.
func canServeClients(r *shard.Row) bool {
	hasSoundPrimary := r.View.Elected != "" && r.Doubt == "" && r.State == health.Healthy
	return hasSoundPrimary || AllHostsConfiguredAsReplicas(r)
}

// withheldPrimary returns the host that has won the election but that the view does not publish, because of a switchover or because of the
// fleet. It returns "" if there is no such host.
func withheldPrimary(r *shard.Row) string {
	i := slices.IndexFunc(r.Hosts, func(h shard.HostRow) bool { return h.Elected })
	if i < 0 || r.View.Elected != "" {
		return ""
	}
	return string(r.Hosts[i].Host)
}

func (d shardDiagnosis) lacksReplicas() bool {
	return AllHostsConfiguredAsReplicas(d.Row) && len(d.View.Standbys) == 0
}

func findNoWrites(d shardDiagnosis) {
	switch {
	case d.lacksReplicas():
		f := d.addBlockingFinding(UrgencyOutage, "has no standby that is available for reads")
		f.addStep("Read each host's note in SHOW REPLICATION.")
		d.addHint(f)
	case AllHostsConfiguredAsReplicas(d.Row):
	case d.Held.OldPrimaryStillWrites():
		d.reportTwoPrimaries()
	case d.Held.Candidate != "":
		d.reportBarredCopy()
	case withheldPrimary(d.Row) != "":
		f := d.addBlockingFinding(UrgencyOutage, "has paused reads and writes on its primary")
		f.addFact("%s gets no writes: %s.", withheldPrimary(d.Row), d.View.Explanation.Tell(d.now))
		step := "Finish the switchover if one is under way."
		if d.run.Fleet != nil {
			step += " Otherwise look for missing members in SHOW FLEET."
		}
		f.addStep("%s", cmp.Or(ShardOperatorHint(d.Row), step))
	case d.View.Elected != "":
	case d.View.Reader != "":
		d.reportReadOnlyPrimary(d.View.Reader)
	default:
		f := d.addBlockingFinding(UrgencyOutage, "has no primary")
		d.adviseOnNoPrimary(f)
		d.comparePrimaryLoginWithFleet(f)
	}
}

// sendsWrites reports whether a primary is elected, and the writes are not held back because of a disputed promotion.
func (d shardDiagnosis) sendsWrites() bool { return d.View.Elected != "" && d.Held.Candidate == "" }

// redirectToOtherMembers returns the redirect to the members that still use the shard's primary, which this member has lost. It returns nil
// if there is no such redirect.
func (d shardDiagnosis) redirectToOtherMembers() *readiness.ShardRedirect {
	i := slices.IndexFunc(d.run.Readiness.Detours, func(detour readiness.ShardRedirect) bool { return detour.Shard == d.Name })
	if i < 0 {
		return nil
	}
	return &d.run.Readiness.Detours[i]
}

func findPrimaryUnreachableOnlyHere(d shardDiagnosis) {
	detour := d.redirectToOtherMembers()
	// If the primary that the other members use is this member's read-only primary, then it is reachable from here too. That case has a
	// finding of its own.
	hasSamePrimary := d.View.Reader != "" && d.View.Reader == string(d.primaryOfOtherMembers)
	if detour == nil || hasSamePrimary {
		return
	}
	writer := detour.Writers[0].Name
	f := d.addBlockingFinding(UrgencyNoRouteToPrimary, "has a primary that "+writer+" can use and this member cannot")
	f.mergeKey = "lost route"
	d.addHostAddressesFact(f)
	d.addRedirectFact(f)
	d.addProbeFailureAsCause(f, ", because ")
	f.addStep("Promote nothing. Compare SHOW REPLICATION here and at %s, and check the network from this machine to the primary.", writer)
	if d.lacksAddressOfPrimary() {
		f.addStep("If the shard's hosts setting lacks the server at %s, add it and run RELOAD.", d.primaryOfOtherMembers)
	}
	f.addStep(stopIfRepairIsSlow)
	d.comparePrimaryLoginWithFleet(f)
}

const stopIfRepairIsSlow = "If the repair takes long, stop this member, so that its connected clients move too."

func (d shardDiagnosis) addRedirectFact(f *Finding) {
	if d.redirectToOtherMembers() == nil {
		return
	}
	ready := "It stays ready, because no member with that primary serves everything that this one does."
	if d.run.Readiness.Unready {
		ready = "Its /readyz returns 503."
	}
	f.addFact("This member refuses the logins that need that primary, so that they try another member. %s", ready)
}

func findReadOnlyPrimary(d shardDiagnosis) {
	if d.sendsWrites() && d.View.ServesReadOnly {
		d.reportReadOnlyPrimary(d.View.Elected)
	}
}

func (d shardDiagnosis) reportReadOnlyPrimary(host string) {
	f := d.addFinding(UrgencyOutage, "takes no writes, because its primary "+host+" is set to read-only")
	f.addFact("The server runs and is not a standby, but default_transaction_read_only is on.")
	if why := d.Host(role.Host(host)).WhyNotTolerated; why != "" {
		f.addFact("Clients are not sent to it, because %s.", why)
	}
	d.addRedirectFact(f)
	if d.View.Hint != "" {
		d.addHint(f)
	}
	f.addStep("Find out who set it, and why. It may protect a disk that is nearly full, or be part of a switchover. " +
		"The column sourcefile of pg_settings says where it is set.")
	if !d.View.ServesReadOnly {
		f.addStep("If its disk is full and you need to delete data now, connect to %s directly, and use BEGIN READ WRITE.", host)
	}
	f.addStep("When writes are safe, turn it off there, for example with ALTER SYSTEM RESET default_transaction_read_only; and then SELECT pg_reload_conf(); " +
		"Writes resume by themselves.")
	if len(d.Hosts) > 1 {
		f.addStep("Promote nothing: the primary is running.")
	}
	d.addHint(f)
}

func (d shardDiagnosis) nameBestStandby(f *Finding) {
	if best := describeBestStandby(d.Row); best != "" {
		f.addFact("%s", best)
	}
}

func findSeveralWriters(d shardDiagnosis) {
	if !d.sendsWrites() || len(WritableServers(d.Row)) < 2 {
		return
	}
	var names []string
	for i := range d.Hosts {
		h := &d.Hosts[i]
		if HostRoleLabel(h) == roleWritable && !d.isAliasOfPrimary(h) {
			names = append(names, string(h.Host))
		}
	}
	f := d.addFinding(UrgencyOutage, "has more than one writable server")
	f.addFact("Fencepost writes only to the primary %s. Clients that bypass it can also write to %s.", d.View.Elected, strings.Join(names, " and "))
	if d.View.Hint == "" {
		f.addStep("Stop all writable servers but the primary. Save their data before you rewind them: they may have commits that the primary lacks.")
	}
	if hostRefusingMonitor(d.Row) == nil {
		d.addHint(f)
	}
}

// isAliasOfPrimary reports whether a host is the primary, perhaps under a second address.
func (d shardDiagnosis) isAliasOfPrimary(h *shard.HostRow) bool {
	return slices.ContainsFunc(d.Hosts, func(other shard.HostRow) bool { return other.Elected && other.Last.SameServer(h.Last) })
}

// findUnresponsivePrimary reports a primary that does not answer its monitor. Such a primary stops all clients of the shard.
func findUnresponsivePrimary(d shardDiagnosis) {
	if !d.View.Unanswered.IsZero() {
		d.reportDoubt(d.addBlockingFinding)
	}
}

func findDoubtedPrimary(d shardDiagnosis) {
	if d.View.Unanswered.IsZero() {
		d.reportDoubt(d.addFinding)
	}
}

func (d shardDiagnosis) reportDoubt(add func(Urgency, string) *Finding) {
	if d.sendsWrites() && !canServeClients(d.Row) {
		f := add(UrgencyClientsWait, "is not sure that its primary works")
		d.adviseOnDoubtedPrimary(f)
		d.comparePrimaryLoginWithFleet(f)
	}
}

func (d shardDiagnosis) adviseOnDoubtedPrimary(f *Finding) {
	f.addFact("Each write waits for a check of %s. Reason: %s.", d.View.Elected, cmp.Or(d.Doubt, d.StateReason))
	if d.addProbeFailureAsCause(f, ", because ") {
		return
	}
	d.addProbeErrorFacts(f)
	elected := d.Host(role.Host(d.View.Elected))
	mayWorkForOthers := d.isCutOff || d.redirectToOtherMembers() != nil || len(d.membersReachingPrimary) > 0
	hasVanished := d.State == health.Unhealthy && elected.Monitor != monitor.Up && !d.View.Unanswered.IsZero()
	if hasVanished && !mayWorkForOthers { // A primary that dies without closing its connections stays elected.
		f.Urgency = UrgencyOutage
		switch d.SignOfLife {
		case shard.SignStandbyStillStreaming:
			adviseWhileStandbyStreams(f)
			return
		case "":
			f.addStep("Check the load of %s and the network to it.", d.View.Elected)
			d.adviseOnDeadPrimary(f)
			return
		}
	}
	f.addStep("If this lasts, check the load of %s and the network to it.", d.View.Elected)
	if len(d.Hosts) > 1 {
		f.addStep("Do not promote a standby while the primary may still be running.")
	}
	if d.State != health.Healthy && d.SignOfLife == "" && !mayWorkForOthers {
		d.nameBestStandby(f)
	}
}

func findStandbyLeftBehind(d shardDiagnosis) {
	if hint := leftBehindStandbyHint(d.Row); hint != "" {
		d.addFinding(UrgencyDegraded, "has a standby that is left behind").addStep("%s", hint)
	}
}

// IsStandbyFarBehind reports whether a standby that follows the primary lags enough to need an operator.
func IsStandbyFarBehind(h *shard.HostRow) bool {
	if HostRoleLabel(h) != roleStandby || h.Lag.Astray != "" {
		return false
	}
	// Under load, even a healthy standby often lacks the WAL that a newly started Fencepost process first sees on the primary. Its lag then
	// has no known upper bound, which is no reason to report it in the first second.
	isFirstLook := h.Lag.Unbounded && h.Lag.Time < time.Second
	isPastLimit := h.ExceedsMaxLag && !isFirstLook
	return h.Lag.Time >= farBehindTime || h.Lag.Bytes >= farBehindBytes || isPastLimit
}

func findFarBehind(d shardDiagnosis, h *shard.HostRow) {
	if !IsStandbyFarBehind(h) {
		return
	}
	f := d.addFinding(UrgencyDegraded, fmt.Sprintf("has a standby that is far behind: %s", h.Host))
	f.addFact("It is at least %s and %s of WAL behind the primary.", humanize.Duration(h.Lag.Time), humanize.Bytes(h.Lag.Bytes))
	unreplayed := h.Last.LagBytes
	if 2*unreplayed >= h.Lag.Bytes {
		received := "all"
		if unreplayed < h.Lag.Bytes {
			received = humanize.Bytes(unreplayed)
		}
		f.addFact("It has received %s of that WAL but has not replayed it.", received)
		f.addStep("On the standby, check pg_is_wal_replay_paused(), recovery_min_apply_delay, long queries in pg_stat_activity, and the load of its disk. " +
			"If replay is paused, find out why before you resume it.")
	} else {
		f.addFact("It has not received most of that WAL, so its replication connection is slow or broken.")
		f.addStep("Read the standby's log, and check its primary_conninfo and pg_stat_replication on the primary.")
	}
	f.addStep("Do not switch over to it until it has caught up.")
	if len(d.Hosts) > 2 && len(d.Sources) == 0 {
		f.addStep("If the primary fails, promote the standby that has received the most WAL.")
	}
	if h.Reads {
		f.addFact("It is still available for reads, so clients that read from it can get old data.")
		f.addStep(`To stop these reads, give the shard a limit in Fencepost's settings, such as max_lag_time = "10s", and run RELOAD;`)
	} else {
		f.addFact("It gets no reads.")
	}
}
