package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/cluster/readiness"
	"fencepost/internal/role"
)

// A standby is far behind from either of these lags on. The time is that of the alert FencepostStandbyLags.
const (
	farBehindTime  = 30 * time.Second
	farBehindBytes = 1 << 30
)

// shardDiagnosis finds what is wrong with one shard.
type shardDiagnosis struct {
	*shard.Row
	survey *survey.Survey
	found  *findings
	now    time.Time
	// isCutOff is set if this member hears too little of its fleet to know that a server is down.
	isCutOff bool
	// reachedBy are the other members that have just had an answer from the primary.
	reachedBy []string
	// theirPrimary is the address at which they have it.
	theirPrimary role.Host
}

// checkShard adds the findings of a shard. It runs after checkFleet.
func (all *findings) checkShard(described *survey.Shard, s *survey.Survey) {
	if described.Row == nil { // checkSilentParts reports that.
		return
	}
	d := shardDiagnosis{Row: described.Row, found: all, now: s.At, survey: s}
	d.isCutOff = slices.ContainsFunc(*all, func(f *Finding) bool { return f.Urgency == CutOff })
	d.reachedBy, d.theirPrimary = primaryOfOthers(s, described)
	d.lostCommits()
	before := len(*all)
	if d.hasWrongHosts() {
		d.wrongHosts()
	} else {
		d.primary()
		d.lostRoute()
		blamePrimary((*all)[before:], described, s)
	}
	stopsClients := d.View.Elected == "" || !d.View.Unanswered.IsZero() || d.detour() != nil
	if stopsClients && len(*all) > before {
		(*all)[len(*all)-1].stopsShard = true
	}
	oldPrimary := d.failover(described.Stories)
	if !d.noteStandbysMove(lastMove(described.Stories)) {
		d.remainingHints()
	}
	for i := range d.Hosts {
		d.farBehind(&d.Hosts[i])
		if d.Hosts[i].Host != oldPrimary {
			before = len(*all)
			d.silentHost(&d.Hosts[i])
			blameHost((*all)[before:], d.Name, &d.Hosts[i])
			for _, f := range (*all)[before:] {
				f.stopsReads = !d.Hosts[i].Elected
			}
		}
	}
}

func (d shardDiagnosis) add(urgency Urgency, predicate string) *Finding {
	return d.found.add(urgency, AboutShards, d.Name, "Shard "+d.Name+" "+predicate)
}

// serves reports whether nothing keeps a shard's clients from its servers.
func serves(r *shard.Row) bool {
	hasSoundPrimary := r.View.Elected != "" && r.Doubt == "" && r.State == health.Healthy
	return hasSoundPrimary || ReplicasOnly(r)
}

// withheldPrimary is the host that won the election while the view hides it, for a switchover or for the fleet; "" for none.
func withheldPrimary(r *shard.Row) string {
	i := slices.IndexFunc(r.Hosts, func(h shard.HostRow) bool { return h.Elected })
	if i < 0 || r.View.Elected != "" {
		return ""
	}
	return string(r.Hosts[i].Host)
}

func (d shardDiagnosis) primary() {
	switch {
	case ReplicasOnly(d.Row):
		if len(d.View.Standbys) == 0 {
			d.add(Outage, "has no standby that is available for reads").step("Read each host's note in SHOW REPLICATION.")
		}
	case d.Held.Contested():
		d.twoPrimaries()
	case d.Held.Candidate != "":
		d.barredCopy()
	case withheldPrimary(d.Row) != "":
		f := d.add(Outage, "has stopped writes to its primary")
		f.fact("%s gets no writes: %s.", withheldPrimary(d.Row), d.View.Explanation.Tell(d.now))
		step := "Finish the switchover if one is under way."
		if d.survey.Fleet != nil {
			step += " Otherwise look for missing members in SHOW FLEET."
		}
		f.step("%s", cmp.Or(Hint(d.Row), step))
	case d.View.Elected == "":
		d.noPrimary()
	default:
		if d.View.ServesReadOnly {
			d.readOnlyPrimary(d.View.Elected)
		}
		d.severalWriters()
		d.doubt()
	}
}

// detour returns the members that have the primary which this one has lost, or nil.
func (d shardDiagnosis) detour() *readiness.Detour {
	i := slices.IndexFunc(d.survey.Readiness.Detours, func(detour readiness.Detour) bool { return detour.Shard == d.Name })
	if i < 0 {
		return nil
	}
	return &d.survey.Readiness.Detours[i]
}

func (d shardDiagnosis) lostRoute() {
	detour := d.detour()
	if detour == nil {
		return
	}
	writer := detour.Writers[0].Name
	f := d.add(LostRoute, "has a primary that "+writer+" can use and this member cannot")
	f.Kind = "lost route"
	d.tellAddresses(f)
	d.tellDetour(f)
	d.blameProbe(f, ", because ")
	f.step("Promote nothing. Compare SHOW REPLICATION here and at %s, and check the network from this machine to the primary.", writer)
	if d.lacksAddressOfPrimary() {
		f.step("If the shard's hosts setting lacks the server at %s, add it and run RELOAD.", d.theirPrimary)
	}
	f.step(stopIfRepairIsSlow)
}

const stopIfRepairIsSlow = "If the repair takes long, stop this member, so that its connected clients move too."

func (d shardDiagnosis) tellDetour(f *Finding) {
	if d.detour() == nil {
		return
	}
	ready := "It stays ready, because no member with that primary serves everything that this one does."
	if d.survey.Readiness.Unready {
		ready = "Its /readyz returns 503."
	}
	f.fact("This member refuses the logins that need that primary, so that they try another member. %s", ready)
}

func (d shardDiagnosis) readOnlyPrimary(host string) {
	f := d.add(Outage, "takes no writes, because its primary "+host+" is set to read-only")
	f.fact("The server runs and is not a standby, but default_transaction_read_only is on.")
	if d.View.Hint != "" {
		f.step("%s", Hint(d.Row))
	}
	f.step("Find out who set it, and why. It may protect a disk that is nearly full, or be part of a switchover. " +
		"The column sourcefile of pg_settings says where it is set.")
	f.step("When writes are safe, turn it off there, for example with ALTER SYSTEM RESET default_transaction_read_only; and then SELECT pg_reload_conf(); " +
		"Writes resume by themselves.")
	if len(d.Hosts) > 1 {
		f.step("Promote nothing: the primary is running.")
	}
}

func (d shardDiagnosis) nameBestStandby(f *Finding) {
	if best := furthestAhead(d.Row); best != "" {
		f.fact("%s", best)
	}
}

func (d shardDiagnosis) severalWriters() {
	if len(Writers(d.Row)) < 2 {
		return
	}
	var names []string
	for i := range d.Hosts {
		h := &d.Hosts[i]
		if HostRole(h) == roleWritable && !d.isAliasOfPrimary(h) {
			names = append(names, string(h.Host))
		}
	}
	f := d.add(Outage, "has more than one writable server")
	f.fact("Fencepost writes only to the primary %s. Clients that bypass it can also write to %s.", d.View.Elected, strings.Join(names, " and "))
	if d.View.Hint != "" {
		f.step("%s", Hint(d.Row))
		return
	}
	f.step("Stop all writable servers but the primary. Save their data before you rewind them: they may have commits that the primary lacks.")
}

// isAliasOfPrimary reports whether a host is the primary, perhaps under a second address.
func (d shardDiagnosis) isAliasOfPrimary(h *shard.HostRow) bool {
	return slices.ContainsFunc(d.Hosts, func(other shard.HostRow) bool { return other.Elected && other.Last.SameServer(h.Last) })
}

func (d shardDiagnosis) doubt() {
	if serves(d.Row) {
		return
	}
	f := d.add(ClientsWait, "is not sure that its primary works")
	f.fact("Each write waits for a check of %s. Reason: %s.", d.View.Elected, cmp.Or(d.Doubt, d.StateReason))
	if d.blameProbe(f, ", because ") {
		return
	}
	d.quoteProbes(f)
	elected := d.Host(role.Host(d.View.Elected))
	mayWorkForOthers := d.isCutOff || d.detour() != nil || len(d.reachedBy) > 0
	hasVanished := d.State == health.Unhealthy && elected.Monitor != monitor.Up && !d.View.Unanswered.IsZero()
	if hasVanished && !mayWorkForOthers { // A primary that dies without closing its connections stays elected.
		f.Urgency = Outage
		switch d.SignOfLife {
		case shard.StandbyStreams:
			adviseWhileStandbyStreams(f)
			return
		case "":
			f.step("Check the load of %s and the network to it.", d.View.Elected)
			d.adviseOnDeadPrimary(f)
			return
		}
	}
	f.step("If this lasts, check the load of %s and the network to it.", d.View.Elected)
	if len(d.Hosts) > 1 {
		f.step("Do not promote a standby while the primary may still be running.")
	}
	if d.State != health.Healthy && d.SignOfLife == "" && !mayWorkForOthers {
		d.nameBestStandby(f)
	}
}

// remainingHints reports a standby that is left behind, and the hint of SHOW SHARDS unless a finding has it already.
func (d shardDiagnosis) remainingHints() {
	if hint := standbyHint(d.Row); hint != "" {
		f := d.add(Degraded, "has a standby that is left behind")
		f.stopsReads = true
		f.step("%s", hint)
	}
	hint := d.hint()
	isTold := slices.ContainsFunc(*d.found, func(f *Finding) bool { return f.Shard == d.Name && slices.Contains(f.Steps, hint) })
	if hint != "" && !isTold {
		f := d.add(Degraded, "needs an operator")
		f.step("%s", hint)
		for i := range d.Hosts {
			if trouble, step := probeTrouble(&d.Hosts[i]); step == hint {
				f.Headline += ", because " + trouble
				f.noteLimitOfProbe(&d.Hosts[i])
				blameHost(findings{f}, d.Name, &d.Hosts[i])
			}
		}
	}
}

// FarBehind reports whether a standby that follows the primary lags enough to need an operator.
func FarBehind(h *shard.HostRow) bool {
	if HostRole(h) != roleStandby || h.Lag.Astray != "" {
		return false
	}
	// Under load, even a sound standby often lacks the WAL that a new process first sees on the primary.
	isFirstLook := h.Lag.Unbounded && h.Lag.Time < time.Second
	isPastLimit := h.ExceedsMaxLag && !isFirstLook
	return h.Lag.Time >= farBehindTime || h.Lag.Bytes >= farBehindBytes || isPastLimit
}

func (d shardDiagnosis) farBehind(h *shard.HostRow) {
	if !FarBehind(h) {
		return
	}
	f := d.add(Degraded, fmt.Sprintf("has a standby that is far behind: %s", h.Host))
	f.fact("It is at least %s and %s of WAL behind the primary.", prose.Duration(h.Lag.Time), prose.Bytes(h.Lag.Bytes))
	unreplayed := h.Last.LagBytes
	if 2*unreplayed >= h.Lag.Bytes {
		received := "all"
		if unreplayed < h.Lag.Bytes {
			received = prose.Bytes(unreplayed)
		}
		f.fact("It has received %s of that WAL but has not replayed it.", received)
		f.step("On the standby, check pg_is_wal_replay_paused(), recovery_min_apply_delay, long queries in pg_stat_activity, and the load of its disk. " +
			"If replay is paused, find out why before you resume it.")
	} else {
		f.fact("It has not received most of that WAL, so its replication connection is slow or broken.")
		f.step("Read the standby's log, and check its primary_conninfo and pg_stat_replication on the primary.")
	}
	f.step("Do not switch over to it until it has caught up.")
	if len(d.Hosts) > 2 && len(d.Sources) == 0 {
		f.step("If the primary fails, promote the standby that has received the most WAL.")
	}
	if h.Reads {
		f.fact("It is still available for reads, so clients that read from it can get old data.")
		f.step(`To stop these reads, give the shard a limit in Fencepost's settings, such as max_lag_time = "10s", and run RELOAD;`)
	} else {
		f.fact("It gets no reads.")
		f.stopsReads = true
	}
}
