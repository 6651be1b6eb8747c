package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane/pool"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/story"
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
	check   *check
	now     time.Time
	stories []story.Story
	queue   survey.Queue
	// isCutOff is set if this member hears too little of its fleet to know that a server is down.
	isCutOff bool
	// reachedBy are the other members that have just had an answer from the primary.
	reachedBy []string
	// theirPrimary is the address at which they have it.
	theirPrimary role.Host
}

// readShards leaves out those that have not answered, which findSilentParts reports.
func readShards(s *survey.Survey) (all []shardDiagnosis) {
	cutOff := isCutOff(s.Fleet)
	for i := range s.Shards {
		if sh := &s.Shards[i]; sh.Row != nil {
			d := shardDiagnosis{Row: sh.Row, now: s.At, stories: sh.Stories, queue: sh.Queue, isCutOff: cutOff}
			d.reachedBy, d.theirPrimary = primaryOfOthers(s, sh)
			all = append(all, d)
		}
	}
	return all
}

func eachShard(find func(shardDiagnosis)) func(*check) {
	return func(c *check) {
		for _, d := range c.shards {
			d.check = c
			find(d)
		}
	}
}

func eachHost(find func(shardDiagnosis, *shard.HostRow)) func(*check) {
	return eachShard(func(d shardDiagnosis) {
		for i := range d.Hosts {
			find(d, &d.Hosts[i])
		}
	})
}

// rowOf returns nil for a shard that is unknown or has not answered.
func (c *check) rowOf(name string) *shard.Row {
	if at := slices.IndexFunc(c.shards, func(d shardDiagnosis) bool { return d.Name == name }); at >= 0 {
		return c.shards[at].Row
	}
	return nil
}

func (d shardDiagnosis) add(urgency Urgency, predicate string) *Finding {
	return d.check.add(urgency, AboutShards, d.Name, "Shard "+d.Name+" "+predicate)
}

// addStop is add for what keeps all clients of the shard waiting.
func (d shardDiagnosis) addStop(urgency Urgency, predicate string) *Finding {
	f := d.add(urgency, predicate)
	for _, p := range d.check.Pools {
		if p.Spec != nil && p.Spec.Shard == d.Name {
			f.clients += p.Stall.Clients + p.Servers[pool.Leased]
		}
	}
	return f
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

func (d shardDiagnosis) lacksReplicas() bool { return ReplicasOnly(d.Row) && len(d.View.Standbys) == 0 }

func findNoWrites(d shardDiagnosis) {
	switch {
	case d.lacksReplicas():
		f := d.addStop(Outage, "has no standby that is available for reads")
		f.step("Read each host's note in SHOW REPLICATION.")
		d.addHint(f)
	case ReplicasOnly(d.Row):
	case d.Held.Contested():
		d.twoPrimaries()
	case d.Held.Candidate != "":
		d.barredCopy()
	case withheldPrimary(d.Row) != "":
		f := d.addStop(Outage, "has paused reads and writes on its primary")
		f.fact("%s gets no writes: %s.", withheldPrimary(d.Row), d.View.Explanation.Tell(d.now))
		step := "Finish the switchover if one is under way."
		if d.check.Fleet != nil {
			step += " Otherwise look for missing members in SHOW FLEET."
		}
		f.step("%s", cmp.Or(Hint(d.Row), step))
	case d.View.Elected != "":
	case d.View.Reader != "":
		d.readOnlyPrimary(d.View.Reader)
	default:
		f := d.addStop(Outage, "has no primary")
		d.noPrimary(f)
		d.comparePrimary(f)
	}
}

// sendsWrites reports whether a primary is elected, and no hold keeps the writes from it.
func (d shardDiagnosis) sendsWrites() bool { return d.View.Elected != "" && d.Held.Candidate == "" }

// detour returns the members that have the primary which this one has lost, or nil.
func (d shardDiagnosis) detour() *readiness.Detour {
	i := slices.IndexFunc(d.check.Readiness.Detours, func(detour readiness.Detour) bool { return detour.Shard == d.Name })
	if i < 0 {
		return nil
	}
	return &d.check.Readiness.Detours[i]
}

func findLostRoute(d shardDiagnosis) {
	detour := d.detour()
	// A read-only primary that the others already serve answers this member too, and has a finding of its own.
	hasSamePrimary := d.View.Reader != "" && d.View.Reader == string(d.theirPrimary)
	if detour == nil || hasSamePrimary {
		return
	}
	writer := detour.Writers[0].Name
	f := d.addStop(LostRoute, "has a primary that "+writer+" can use and this member cannot")
	f.key = "lost route"
	d.tellAddresses(f)
	d.tellDetour(f)
	d.blameProbe(f, ", because ")
	f.step("Promote nothing. Compare SHOW REPLICATION here and at %s, and check the network from this machine to the primary.", writer)
	if d.lacksAddressOfPrimary() {
		f.step("If the shard's hosts setting lacks the server at %s, add it and run RELOAD.", d.theirPrimary)
	}
	f.step(stopIfRepairIsSlow)
	d.comparePrimary(f)
}

const stopIfRepairIsSlow = "If the repair takes long, stop this member, so that its connected clients move too."

func (d shardDiagnosis) tellDetour(f *Finding) {
	if d.detour() == nil {
		return
	}
	ready := "It stays ready, because no member with that primary serves everything that this one does."
	if d.check.Readiness.Unready {
		ready = "Its /readyz returns 503."
	}
	f.fact("This member refuses the logins that need that primary, so that they try another member. %s", ready)
}

func findReadOnlyPrimary(d shardDiagnosis) {
	if d.sendsWrites() && d.View.ServesReadOnly {
		d.readOnlyPrimary(d.View.Elected)
	}
}

func (d shardDiagnosis) readOnlyPrimary(host string) {
	f := d.add(Outage, "takes no writes, because its primary "+host+" is set to read-only")
	f.fact("The server runs and is not a standby, but default_transaction_read_only is on.")
	if why := d.Host(role.Host(host)).WhyNotTolerated; why != "" {
		f.fact("Clients are not sent to it, because %s.", why)
	}
	d.tellDetour(f)
	if d.View.Hint != "" {
		d.addHint(f)
	}
	f.step("Find out who set it, and why. It may protect a disk that is nearly full, or be part of a switchover. " +
		"The column sourcefile of pg_settings says where it is set.")
	if !d.View.ServesReadOnly {
		f.step("If its disk is full and you need to delete data now, connect to %s directly, and use BEGIN READ WRITE.", host)
	}
	f.step("When writes are safe, turn it off there, for example with ALTER SYSTEM RESET default_transaction_read_only; and then SELECT pg_reload_conf(); " +
		"Writes resume by themselves.")
	if len(d.Hosts) > 1 {
		f.step("Promote nothing: the primary is running.")
	}
	d.addHint(f)
}

func (d shardDiagnosis) nameBestStandby(f *Finding) {
	if best := furthestAhead(d.Row); best != "" {
		f.fact("%s", best)
	}
}

func findSeveralWriters(d shardDiagnosis) {
	if !d.sendsWrites() || len(Writers(d.Row)) < 2 {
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
	if d.View.Hint == "" {
		f.step("Stop all writable servers but the primary. Save their data before you rewind them: they may have commits that the primary lacks.")
	}
	if hostOfHint(d.Row) == nil {
		d.addHint(f)
	}
}

// isAliasOfPrimary reports whether a host is the primary, perhaps under a second address.
func (d shardDiagnosis) isAliasOfPrimary(h *shard.HostRow) bool {
	return slices.ContainsFunc(d.Hosts, func(other shard.HostRow) bool { return other.Elected && other.Last.SameServer(h.Last) })
}

// findSilentPrimary is for a primary that leaves its monitor without an answer, which stops all clients of the shard.
func findSilentPrimary(d shardDiagnosis) {
	if !d.View.Unanswered.IsZero() {
		d.reportDoubt(d.addStop)
	}
}

func findDoubtedPrimary(d shardDiagnosis) {
	if d.View.Unanswered.IsZero() {
		d.reportDoubt(d.add)
	}
}

func (d shardDiagnosis) reportDoubt(add func(Urgency, string) *Finding) {
	if d.sendsWrites() && !serves(d.Row) {
		f := add(ClientsWait, "is not sure that its primary works")
		d.doubt(f)
		d.comparePrimary(f)
	}
}

func (d shardDiagnosis) doubt(f *Finding) {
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

func findStandbyLeftBehind(d shardDiagnosis) {
	if hint := standbyHint(d.Row); hint != "" {
		d.add(Degraded, "has a standby that is left behind").step("%s", hint)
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

func findFarBehind(d shardDiagnosis, h *shard.HostRow) {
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
	}
}
