package web

import (
	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/internal/metrics"
)

// shardMetrics are the metrics with one value per shard.
var shardMetrics = []struct {
	name, help string
	typ        metrics.Type
	value      func(*shard.Row) float64
}{
	{"epoch", "A number that increases when the primary changes or is demoted. It also increases when fencepost_shard_floor_timeline changes.", metrics.Gauge, func(r *shard.Row) float64 { return float64(r.View.Epoch) }},
	{"floor_timeline", "A server on a timeline below this one gets no writes. A promotion raises the value. It is 0 until Fencepost has seen a timeline.", metrics.Gauge, func(r *shard.Row) float64 { return float64(r.Floor.Timeline) }},
	{"generation", "Times the console command FORGET has run for the shard. Unlike fencepost_shard_forgets_total, it survives a restart.", metrics.Gauge, func(r *shard.Row) float64 { return float64(r.Floor.Generation) }},
	{"doubt", "1 while the primary may have changed, so that server connections are checked before writes.", metrics.Gauge, func(r *shard.Row) float64 { return boolToFloat(r.Doubt != "") }},
	{"primary_missing", "1 while no host gets writes; always 0 for a shard that has only replicas.", metrics.Gauge, func(r *shard.Row) float64 {
		return boolToFloat(r.View.Elected == "" && !diagnosis.AllHostsConfiguredAsReplicas(r))
	}},
	{"writable_servers", "Servers of the shard's cluster that were writable at their last check, including the primary.", metrics.Gauge, func(r *shard.Row) float64 { return float64(len(diagnosis.WritableServers(r))) }},
	{"primary_connections", "Open connections to the primary. While there is no primary, it counts those to the previous primary.", metrics.Gauge, func(r *shard.Row) float64 { return float64(r.Connections) }},
	{"elections_total", "Changes of the primary, including to none.", metrics.Counter, func(r *shard.Row) float64 { return float64(r.Counts.Elections) }},
	{"demotions_total", "Times a writable host was found to have stopped accepting writes.", metrics.Counter, func(r *shard.Row) float64 { return float64(r.Counts.Demotions) }},
	{"doubts_total", "Times Fencepost saw a sign that the primary may have changed.", metrics.Counter, func(r *shard.Row) float64 { return float64(r.Counts.Doubts) }},
	{"forgets_total", "Times the console command FORGET was applied since this process started. FORGET makes Fencepost learn the shard's timeline and system identifier again.", metrics.Counter, func(r *shard.Row) float64 { return float64(r.Counts.Forgets) }},
	{"lost_tails_total", "Failovers after which acknowledged commits may be missing.", metrics.Counter, func(r *shard.Row) float64 { return float64(r.Counts.LostTails) }},
	{"lost_wal_bytes_total", "Bytes of the old primary's WAL that the new primary lacked, summed over failovers that may have lost commits. The real amount can be higher.", metrics.Counter, func(r *shard.Row) float64 { return float64(r.Counts.LostBytes) }},
	{"lost_since_timestamp_seconds", "Commits that the old primary acknowledged after this time may be missing on the new primary. If Fencepost could not tell when the loss began, earlier commits may be missing too. The value refers to the last failover that may have lost commits, and is 0 if there was none.", metrics.Gauge, func(r *shard.Row) float64 { return float64(max(r.Counts.LostSince.Unix(), 0)) }},
	{"restarts_total", "Restarts of the part of Fencepost that tracks the shard, after an internal error.", metrics.Counter, func(r *shard.Row) float64 { return float64(r.Counts.Restarts) }},
}

// shardStates are all states a shard can be in.
var shardStates = []health.State{health.Unhealthy, health.Healthy, health.Failover}

// shardFamilies returns the metrics of shards and their hosts. If a shard's actor did not answer, that shard is left out and
// shards_answered is 0.
func shardFamilies(all []ask.ShardReply) []metrics.Family {
	var rows []*shard.Row
	answered := true
	for _, d := range all {
		if d.Row == nil {
			answered = false
			continue
		}
		rows = append(rows, d.Row)
	}
	families := []metrics.Family{{Name: "shards_answered", Type: metrics.Gauge, Samples: singleSample(boolToFloat(answered)),
		Help: "1 if every shard answered this scrape in time; 0 if shards are missing from it."}}
	for _, c := range shardMetrics {
		f := metrics.Family{Name: "shard_" + c.name, Help: c.help, Type: c.typ, Labels: []string{"shard"}}
		for _, r := range rows {
			f.Samples = append(f.Samples, metrics.Sample{Labels: []string{r.Name}, Value: c.value(r)})
		}
		families = append(families, f)
	}
	families = append(families, shardStateFamilies(rows)...)
	families = append(families, writesHeldFamily(rows))
	families = append(families, sourceFamilies(rows)...)
	return append(families, hostFamilies(rows)...)
}

func shardStateFamilies(rows []*shard.Row) []metrics.Family {
	state := metrics.Family{Name: "shard_state", Type: metrics.Gauge, Labels: []string{"shard", "state"},
		Help: "1 for the state the shard is in, 0 for the others."}
	entered := metrics.Family{Name: "shard_state_entered_total", Type: metrics.Counter, Labels: []string{"shard", "state"},
		Help: "Times the shard entered the state."}
	for _, r := range rows {
		for _, s := range shardStates {
			labels := []string{r.Name, s.String()}
			state.Samples = append(state.Samples, metrics.Sample{Labels: labels, Value: boolToFloat(r.State == s)})
			entered.Samples = append(entered.Samples, metrics.Sample{Labels: labels, Value: float64(r.Counts.States[s])})
		}
	}
	return []metrics.Family{state, entered}
}

// writesHeldFamily returns a sample for each shard that holds back writes. The labels let an alert name both the old primary and the
// candidate.
func writesHeldFamily(rows []*shard.Row) metrics.Family {
	held := metrics.Family{
		Name:   "shard_writes_held",
		Type:   metrics.Gauge,
		Labels: []string{"shard", "old_primary", "candidate"},
		Help:   "1 while writes wait because Fencepost refuses to use a writable server (the label candidate). Either that server was promoted while the old primary was still running, or it is a copy that lacks the primary's commits, such as an old snapshot. The metric is absent otherwise.",
	}
	for _, r := range rows {
		if r.Held.Candidate != "" {
			labels := []string{r.Name, string(r.Held.OldPrimary), string(r.Held.Candidate)}
			held.Samples = append(held.Samples, metrics.Sample{Labels: labels, Value: 1})
		}
	}
	return held
}

// hostMetrics are the metrics with one value per host. If ok is false, the value is unknown and the sample is left out.
var hostMetrics = []struct {
	name, help string
	value      func(*shard.HostRow) (v float64, ok bool)
}{
	{"reads", "Whether the host is available for the reads of clients that ask for a standby.", func(h *shard.HostRow) (float64, bool) { return boolToFloat(h.Reads), true }},
	{"monitor_up", "Whether the host answered its last probe.", func(h *shard.HostRow) (float64, bool) { return boolToFloat(h.Monitor == monitor.Up), true }},
	{"evidence_age_seconds", "Time since the start of the last check that the host answered.", func(h *shard.HostRow) (float64, bool) {
		return h.Age.Seconds(), !h.Last.Asked.IsZero()
	}},
	{"lag_seconds", "Age of the oldest WAL on the primary that a standby has not replayed, as of the standby's last check.", func(h *shard.HostRow) (float64, bool) {
		return h.Lag.Time.Seconds(), h.Lag.TimeKnown
	}},
	{"lag_bytes", "How much of the primary's WAL a standby has not replayed, as of its last check.", func(h *shard.HostRow) (float64, bool) {
		return float64(h.Lag.Bytes), h.Lag.BytesKnown
	}},
	{"left_behind", "1 while a standby gets no reads because it does not follow the primary's timeline.", func(h *shard.HostRow) (float64, bool) { return boolToFloat(diagnosis.IsStandbyNotFollowing(*h)), true }},
}

func hostFamilies(rows []*shard.Row) []metrics.Family {
	elected := metrics.Family{Name: "shard_elected", Type: metrics.Gauge, Labels: []string{"shard", "host"},
		Help: "1 for the host that gets the writes, 0 for the others."}
	roles := metrics.Family{Name: "host_role", Type: metrics.Gauge, Labels: []string{"shard", "host", "role"},
		Help: "1 for the host's current role: primary (elected), standby, read-only, writable (and not elected), foreign (a server of another cluster) or unknown."}
	families := make([]metrics.Family, 0, len(hostMetrics)+2)
	for _, c := range hostMetrics {
		families = append(families, metrics.Family{Name: "host_" + c.name, Help: c.help, Type: metrics.Gauge, Labels: []string{"shard", "host"}})
	}
	for _, r := range rows {
		found := r.View.Elected == ""
		for i := range r.Hosts {
			h := &r.Hosts[i]
			labels := []string{r.Name, string(h.Host)}
			is := r.View.Elected == string(h.Host)
			found = found || is
			elected.Samples = append(elected.Samples, metrics.Sample{Labels: labels, Value: boolToFloat(is)})
			if r.Static {
				continue // A host with the role any has no monitor.
			}
			roles.Samples = append(roles.Samples, metrics.Sample{Labels: append(labels[:2:2], diagnosis.HostRoleLabel(h)), Value: 1})
			for j, c := range hostMetrics {
				if v, ok := c.value(h); ok {
					families[j].Samples = append(families[j].Samples, metrics.Sample{Labels: labels, Value: v})
				}
			}
		}
		if !found {
			elected.Samples = append(elected.Samples, metrics.Sample{Labels: []string{r.Name, r.View.Elected}, Value: 1})
		}
	}
	return append(families, elected, roles)
}

var sourceMetrics = []struct {
	name, help string
	typ        metrics.Type
	value      func(election.SourceRow) float64
}{
	{"source_up", "1 while the cluster manager gives usable reports, else 0.", metrics.Gauge, func(s election.SourceRow) float64 { return boolToFloat(s.State != "silent") }},
	{"source_ignored", "1 while the cluster manager's report is contradicted by the servers, or by another entry in the setting sources.", metrics.Gauge, func(s election.SourceRow) float64 { return boolToFloat(s.Ignored != "") }},
	{"source_notices_total", "Reports of the cluster manager that contained a change.", metrics.Counter, func(s election.SourceRow) float64 { return float64(s.Changes) }},
	{"source_failures_total", "Failed attempts to query the cluster manager, and rejected reports.", metrics.Counter, func(s election.SourceRow) float64 { return float64(s.Failures) }},
}

// sourceFamilies are the metrics of sources.
func sourceFamilies(rows []*shard.Row) (families []metrics.Family) {
	for _, c := range sourceMetrics {
		f := metrics.Family{Name: c.name, Help: c.help, Type: c.typ, Labels: []string{"shard", "source"}}
		for _, r := range rows {
			for _, s := range r.Sources {
				f.Samples = append(f.Samples, metrics.Sample{Labels: []string{r.Name, s.Name}, Value: c.value(s)})
			}
		}
		families = append(families, f)
	}
	return families
}
