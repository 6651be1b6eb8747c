package show

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// NoAnswer stands in the row of a shard whose actor did not answer in time, under reason or note; all else is NULL.
const NoAnswer = "no answer in time from the part of Fencepost that tracks the shard"

// showReplication is SHOW REPLICATION, which PgBouncer has not: what is known of each host. read_only is whether it
// said that it takes no writes, for whatever reason; evidence_age_ms is how long ago it was asked for what is shown.
func showReplication(x *Request) *Table {
	return replicationTable(time.Now(), ask.Shards(x.Process, x.Process.Shards()...).Answers(x.Context)...)
}

func replicationTable(now time.Time, all ...ask.Described) *Table {
	t := &Table{Columns: "ssssssqsqqqssssss", Names: []string{"shard", "host", "address", "role", "configured_role", "strength",
		"timeline", "lsn", "lag_ms", "lag_bytes", "evidence_age_ms", "source", "system_identifier", "read_only", "reads", "monitor", "note"}}
	for _, d := range all {
		switch {
		case d.Row == nil:
			t.blank(map[string]any{"shard": d.Name, "note": NoAnswer})
		case d.Row.Static:
			t.blank(map[string]any{"shard": d.Name, "host": d.Row.View.Elected, "address": d.Row.View.Elected, "role": diagnosis.RoleUnknown,
				"configured_role": election.Any.String(), "reads": prose.YesNo(true), "note": "role any: it has no monitor"})
		default:
			for i := range d.Row.Hosts {
				t.host(d.Name, &d.Row.Hosts[i], now)
			}
		}
	}
	return t
}

// host adds a host's row.
func (t *Table) host(name string, h *shard.HostRow, now time.Time) {
	o := &h.Last
	var lsn, age, source, readOnly, lagTime, lagBytes any = null{}, null{}, null{}, null{}, null{}, null{}
	if o.LSN != 0 {
		lsn = prose.LogPosition(o.LSN)
	}
	if !o.Asked.IsZero() {
		age, source = h.Age.Milliseconds(), o.Source.String()
		if o.Verdict != role.Unknown {
			readOnly = prose.YesNo(o.Verdict != role.Writable)
		}
	}
	if h.Lag.TimeKnown {
		lagTime = h.Lag.Time.Milliseconds()
	}
	if h.Lag.BytesKnown {
		lagBytes = h.Lag.Bytes
	}
	t.Add(name, cmp.Or(h.Name, string(h.Host)), string(h.Host), diagnosis.HostRole(h), h.Role.String(), h.Strength.String(),
		OrNone(uint64(o.Timeline)), lsn, lagTime, lagBytes, age, source, OrNone(o.SystemID), readOnly, prose.YesNo(h.Reads),
		h.Monitor.String(), OrNull(note(h, now)))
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
func showShards(x *Request) *Table {
	question := ask.Shards(x.Process, x.Process.Shards()...)
	rows, err := ask.BriefLanes(x.Context, x.Process)
	if err != nil { // shards are worth showing all the same
		x.Notice("the column waiting is empty: " + err.Error())
	}
	return shardsTable(survey.Queues(rows, err), question.Answers(x.Context)...)
}

// ShardOf returns a surveyed shard's row of SHOW SHARDS, and its rows of SHOW REPLICATION.
func ShardOf(s *survey.Survey, one *survey.Shard) (summary Row, hosts []Row) {
	var queued map[string]survey.Queue
	if s.LoopsError == "" {
		queued = map[string]survey.Queue{one.Name: one.Queue}
	}
	return shardsTable(queued, one.Described).ByName()[0], replicationTable(s.At, one.Described).ByName()
}

func shardsTable(queued map[string]survey.Queue, all ...ask.Described) *Table {
	t := &Table{Columns: "sssqqqssiisssssi", Names: []string{"name", "state", "elected", "epoch", "floor", "generation",
		"system_identifier", "doubt", "waiting", "connections", "since", "reason", "elected_since", "elected_reason", "hint", "lost_tails"}}
	for _, d := range all {
		var n any = queued[d.Name].Waiting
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
		t.Add(d.Name, r.State.String(), OrNull(r.View.Elected), r.View.Epoch, OrNone(uint64(r.Floor.Timeline)), generation,
			OrNone(r.Floor.SystemID), OrNull(r.Doubt), n, r.Connections, OrNull(timestamp(r.StateSince)),
			OrNull(r.StateReason), OrNull(timestamp(r.View.Since)), OrNull(r.View.Why), OrNull(diagnosis.Hint(r)), len(r.LostCommits))
	}
	return t
}

// MaxTransitions bounds SHOW ELECTIONS.
const MaxTransitions = 100

// showElections is SHOW ELECTIONS, which PgBouncer has not: the last transitions of all shards, oldest first.
func showElections(x *Request) *Table {
	type line struct {
		shard string
		shard.Transition
	}
	var lines []line
	t := &Table{Columns: "ssqsssss", Names: []string{"at", "shard", "epoch", "kind", "host", "elected", "state", "reason"}}
	for _, d := range ask.Shards(x.Process, x.Process.Shards()...).Answers(x.Context) {
		if d.Row == nil {
			t.blank(map[string]any{"shard": d.Name, "reason": NoAnswer})
			continue
		}
		for _, tr := range d.Row.Transitions {
			lines = append(lines, line{d.Name, tr})
		}
	}
	slices.SortStableFunc(lines, func(a, b line) int { return a.At.Compare(b.At) })
	for _, l := range lines[max(len(lines)-MaxTransitions, 0):] {
		t.Add(l.At.Local().Format("2006-01-02 15:04:05.000 MST"), l.shard, l.Epoch, l.Kind, OrNull(l.Host), OrNull(l.Elected),
			l.State.String(), OrNull(l.Reason))
	}
	return t
}
