package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
)

// NoAnswer stands in the row of a shard whose actor did not answer in time, under reason or note; all else is NULL.
const NoAnswer = "no answer in time from the part of Fencepost that tracks the shard"

// What a host is now, in SHOW REPLICATION and metrics.
const (
	rolePrimary  = "primary"   // elected
	roleStandby  = "standby"   // in recovery
	roleReadOnly = "read-only" // out of recovery, but read-only by its own settings
	roleWritable = "writable"  // says it could be the primary, and is not elected
	roleForeign  = "foreign"   // of another cluster
	RoleUnknown  = "unknown"   // has not answered, or something failed since it did
)

// HostRole is the word of the console and the status page for what a host is.
func HostRole(h *shard.HostRow) string {
	switch {
	case h.Elected:
		return rolePrimary
	case h.Last.Asked.IsZero(), h.Failure.At.After(h.Last.Asked):
		return RoleUnknown
	case h.Foreign:
		return roleForeign
	}
	switch h.Last.Verdict {
	case role.Writable:
		return roleWritable
	case role.ReadOnly:
		return roleReadOnly
	case role.InRecovery:
		return roleStandby
	}
	return RoleUnknown
}

// showReplication is SHOW REPLICATION, which PgBouncer has not: what is known of each host. read_only is whether it
// said that it takes no writes, for whatever reason; evidence_age_ms is how long ago it was asked for what is shown.
func showReplication(x *execution) *table {
	ctx, cancel := x.limited()
	defer cancel()
	return replicationTable(ask.Shards(x.ops, x.ops.Shards()...).Answers(ctx)...)
}

func replicationTable(all ...ask.Described) *table {
	t := &table{columns: "ssssssqsqqqssssss", names: []string{"shard", "host", "address", "role", "configured_role", "strength",
		"timeline", "lsn", "lag_ms", "lag_bytes", "evidence_age_ms", "source", "system_identifier", "read_only", "reads", "monitor", "note"}}
	now := time.Now()
	for _, d := range all {
		switch {
		case d.Row == nil:
			t.blank(map[string]any{"shard": d.Name, "note": NoAnswer})
		case d.Row.Static:
			t.blank(map[string]any{"shard": d.Name, "host": d.Row.View.Elected, "address": d.Row.View.Elected, "role": RoleUnknown,
				"configured_role": election.Any.String(), "reads": yesNo(true), "note": "role any: it has no monitor"})
		default:
			for i := range d.Row.Hosts {
				t.host(d.Name, &d.Row.Hosts[i], now)
			}
		}
	}
	return t
}

// host adds a host's row.
func (t *table) host(name string, h *shard.HostRow, now time.Time) {
	o := &h.Last
	var lsn, age, source, readOnly, lagTime, lagBytes any = null{}, null{}, null{}, null{}, null{}, null{}
	if o.LSN != 0 {
		lsn = logPosition(o.LSN)
	}
	if !o.Asked.IsZero() {
		age, source = h.Age.Milliseconds(), o.Source.String()
		if o.Verdict != role.Unknown {
			readOnly = yesNo(o.Verdict != role.Writable)
		}
	}
	if h.Lag.TimeKnown {
		lagTime = h.Lag.Time.Milliseconds()
	}
	if h.Lag.BytesKnown {
		lagBytes = h.Lag.Bytes
	}
	t.row(name, cmp.Or(h.Name, string(h.Host)), string(h.Host), HostRole(h), h.Role.String(), h.Strength.String(),
		orNone(uint64(o.Timeline)), lsn, lagTime, lagBytes, age, source, orNone(o.SystemID), readOnly, yesNo(h.Reads),
		h.Monitor.String(), orNull(note(h, now)))
}

// note is what else there is to say of a host: what speaks against it as a primary, why it serves no reads, and what
// its monitor ran into. Each is said once.
func note(h *shard.HostRow, now time.Time) string {
	var said, notes []string
	say := func(s, prefix string) {
		if s != "" && !slices.Contains(said, s) {
			said, notes = append(said, s), append(notes, prefix+s)
		}
	}
	say(h.Why, "")
	say(h.Objection, "")
	if h.AddressGone {
		say("its name no longer resolves to this address", "")
	}
	switch {
	case h.Reads, h.Elected:
	case h.BannedUntil.After(now):
		say("banned until "+timestamp(h.BannedUntil), "no reads: ")
	default:
		say(h.ReadsWhy, "no reads: ")
	}
	failure := h.MonitorErr
	if !strings.Contains(failure, h.MonitorCode) {
		failure = h.MonitorCode + " " + failure
	}
	say(failure, "monitor: ")
	return strings.Join(notes, "; ")
}

// showShards is SHOW SHARDS, which PgBouncer has not. since and reason are those of the state; elected_since and
// elected_reason those of the view. waiting are clients that wait for a server connection of the shard's pools.
func showShards(x *execution) *table {
	ctx, cancel := x.limited()
	defer cancel()
	question := ask.Shards(x.ops, x.ops.Shards()...)
	rows, err := ask.BriefLanes(ctx, x.ops)
	if err != nil { // shards are worth showing all the same
		x.notice("the column waiting is empty: " + err.Error())
	}
	return shardsTable(queues(rows, err), question.Answers(ctx)...)
}

func shardsTable(queued map[string]queue, all ...ask.Described) *table {
	t := &table{columns: "sssqqqssiisssssi", names: []string{"name", "state", "elected", "epoch", "floor", "generation",
		"system_identifier", "doubt", "waiting", "connections", "since", "reason", "elected_since", "elected_reason", "hint", "lost_tails"}}
	for _, d := range all {
		var n any = queued[d.Name].waiting
		if queued == nil {
			n = null{}
		}
		r := d.Row
		if r == nil {
			t.blank(map[string]any{"name": d.Name, "waiting": n, "reason": NoAnswer})
			continue
		}
		var generation any = r.Floor.Generation
		if r.Static {
			generation = null{}
		}
		t.row(d.Name, r.State.String(), orNull(r.View.Elected), r.View.Epoch, orNone(uint64(r.Floor.Timeline)), generation,
			orNone(r.Floor.SystemID), orNull(r.Doubt), n, r.Connections, orNull(timestamp(r.StateSince)),
			orNull(r.StateReason), orNull(timestamp(r.View.Since)), orNull(r.View.Why), orNull(Hint(r)), len(r.LostCommits))
	}
	return t
}

// Hint is what an operator can do about a shard, also about one that is served: without its monitor a failover is noticed late, and writes
// wait for a fence each.
func Hint(r *shard.Row) string {
	if r.View.Hint != "" {
		return strings.TrimSpace(r.View.Hint + " " + sourceHint(r))
	}
	for _, h := range r.Hosts {
		if h.Monitor == monitor.Rejected || h.Monitor == monitor.Up && h.MonitorCode != "" {
			return monitorHint(&h)
		}
	}
	return cmp.Or(sourceHint(r), standbyHint(r))
}

// monitorHint is what to do about a host that refuses the login of its monitor.
func monitorHint(h *shard.HostRow) string {
	refusal := fmt.Sprintf("%s refuses the login for monitoring (%s)", h.Host, cmp.Or(h.MonitorErr, h.MonitorCode))
	isFaultOfServer := pgerr.IsAboutHBA(h.MonitorCode, h.MonitorErr) || h.MonitorCode == pgerr.TooManyConnections
	switch {
	case strings.Contains(h.MonitorErr, pgerr.NotSupportedByFencepost):
		return refusal + ": give it another method in the server's pg_hba.conf."
	case isFaultOfServer:
		return refusal + ". " + pgerr.LoginAdvice(h.MonitorCode, h.MonitorErr)
	}
	return refusal + ": set monitor_user and monitor_password of the shard."
}

// maxTransitions bounds SHOW ELECTIONS.
const maxTransitions = 100

// showElections is SHOW ELECTIONS, which PgBouncer has not: the last transitions of all shards, oldest first.
func showElections(x *execution) *table {
	ctx, cancel := x.limited()
	defer cancel()
	type line struct {
		shard string
		shard.Transition
	}
	var lines []line
	t := &table{columns: "ssqsssss", names: []string{"at", "shard", "epoch", "kind", "host", "elected", "state", "reason"}}
	for _, d := range ask.Shards(x.ops, x.ops.Shards()...).Answers(ctx) {
		if d.Row == nil {
			t.blank(map[string]any{"shard": d.Name, "reason": NoAnswer})
			continue
		}
		for _, tr := range d.Row.Transitions {
			lines = append(lines, line{d.Name, tr})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.At.Compare(b.At) })
	for _, l := range lines[max(len(lines)-maxTransitions, 0):] {
		t.row(l.At.Local().Format("2006-01-02 15:04:05.000 MST"), l.shard, l.Epoch, l.Kind, orNull(l.Host), orNull(l.Elected),
			l.State.String(), orNull(l.Reason))
	}
	return t
}
