package show

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// ShardTimeoutMessage fills the column reason or note in the row of a shard whose actor did not answer in time. The columns that depend on
// the answer are NULL.
const ShardTimeoutMessage = "no answer in time from the part of Fencepost that tracks the shard"

// hostRow is a monitored host of a shard at the time now.
type hostRow struct {
	*shard.HostRow
	shard string
	now   time.Time
}

var replicationColumns = Columns[hostRow]{
	{"shard", Text, func(h *hostRow) any { return h.shard }},
	{"host", Text, func(h *hostRow) any { return cmp.Or(h.Name, string(h.Host)) }},
	{"address", Text, func(h *hostRow) any { return string(h.Host) }},
	{"role", Text, func(h *hostRow) any { return diagnosis.HostRoleLabel(h.HostRow) }},
	{"configured_role", Text, func(h *hostRow) any { return h.Role.String() }},
	{"strength", Text, func(h *hostRow) any { return h.Strength.String() }},
	{"timeline", Int8, func(h *hostRow) any { return NullIfZero(uint64(h.Last.Timeline)) }},
	{"lsn", Text, func(h *hostRow) any { return nullUnless(h.Last.LSN != 0, humanize.LSN(h.Last.LSN)) }},
	{"lag_ms", Int8, func(h *hostRow) any { return nullUnless(h.Lag.TimeKnown, h.Lag.Time.Milliseconds()) }},
	{"lag_bytes", Int8, func(h *hostRow) any { return nullUnless(h.Lag.BytesKnown, h.Lag.Bytes) }},
	{"evidence_age_ms", Int8, func(h *hostRow) any { return nullUnless(h.wasProbed(), h.Age.Milliseconds()) }},
	{"source", Text, func(h *hostRow) any { return nullUnless(h.wasProbed(), h.Last.Source.String()) }},
	{"system_identifier", Text, func(h *hostRow) any { return NullIfZero(h.Last.SystemID) }},
	{"read_only", Text, func(h *hostRow) any {
		return nullUnless(h.hasVerdict(), humanize.YesNo(h.Last.Verdict != role.Writable))
	}},
	{"reads", Text, func(h *hostRow) any { return humanize.YesNo(h.Reads) }},
	{"monitor", Text, func(h *hostRow) any { return h.Monitor.String() }},
	{"note", Text, func(h *hostRow) any { return NullIfEmpty(hostNote(h.HostRow, h.now)) }},
}

func (h *hostRow) wasProbed() bool  { return !h.Last.Asked.IsZero() }
func (h *hostRow) hasVerdict() bool { return h.wasProbed() && h.Last.Verdict != role.Unknown }

// showReplication builds SHOW REPLICATION, which has a row for each host and does not exist in PgBouncer. The column read_only shows
// whether the host reported that it accepts no writes, for whatever reason. evidence_age_ms is the time since the query that produced the
// row's values was sent.
func showReplication(x *Request) *Table {
	return replicationTable(time.Now(), ask.RequestShardRows(x.Process, x.Process.Shards()...).AwaitReplies(x.Context)...)
}

func replicationTable(now time.Time, all ...ask.ShardReply) *Table {
	t := replicationColumns.BuildTable(nil)
	for _, d := range all {
		switch {
		case d.Row == nil:
			t.addSparseRow(map[string]any{"shard": d.Name, "note": ShardTimeoutMessage})
		case d.Row.Static:
			t.addSparseRow(map[string]any{"shard": d.Name, "host": d.Row.View.Elected, "address": d.Row.View.Elected, "role": diagnosis.HostRoleUnknown,
				"configured_role": election.RoleAny.String(), "reads": humanize.YesNo(true), "note": "role any: it has no monitor"})
		default:
			for i := range d.Row.Hosts {
				replicationColumns.addRow(t, &hostRow{HostRow: &d.Row.Hosts[i], shard: d.Name, now: now})
			}
		}
	}
	return t
}

// hostNote returns the column note of SHOW REPLICATION: why the host is not or may not be the primary, whether its name no longer resolves
// to its address, why it serves no reads, and its monitor's error. Duplicate texts appear only once.
func hostNote(h *shard.HostRow, now time.Time) string {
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
		say("banned until "+formatTimestamp(h.BannedUntil), "no reads: ")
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

// shardRow is a shard that has answered, with the number of clients that wait for its pools.
type shardRow struct {
	*shard.Row
	name    string
	waiting any // It is NULL if an event loop has not answered.
}

var shardColumns = Columns[shardRow]{
	{"name", Text, func(r *shardRow) any { return r.name }},
	{"state", Text, func(r *shardRow) any { return r.State.String() }},
	{"elected", Text, func(r *shardRow) any { return NullIfEmpty(r.View.Elected) }},
	{"epoch", Int8, func(r *shardRow) any { return r.View.Epoch }},
	{"floor", Int8, func(r *shardRow) any { return NullIfZero(uint64(r.Floor.Timeline)) }},
	{"generation", Int8, func(r *shardRow) any { return nullUnless(!r.Static, r.Floor.Generation) }},
	{"system_identifier", Text, func(r *shardRow) any { return NullIfZero(r.Floor.SystemID) }},
	{"doubt", Text, func(r *shardRow) any { return NullIfEmpty(r.Doubt) }},
	{"waiting", Int4, func(r *shardRow) any { return r.waiting }},
	{"connections", Int4, func(r *shardRow) any { return r.Connections }},
	{"since", Text, func(r *shardRow) any { return NullIfEmpty(formatTimestamp(r.StateSince)) }},
	{"reason", Text, func(r *shardRow) any { return NullIfEmpty(r.StateReason) }},
	{"elected_since", Text, func(r *shardRow) any { return NullIfEmpty(formatTimestamp(r.View.Since)) }},
	{"elected_reason", Text, func(r *shardRow) any { return NullIfEmpty(r.View.Why) }},
	{"hint", Text, func(r *shardRow) any { return NullIfEmpty(diagnosis.ShardOperatorHint(r.Row)) }},
	{"lost_tails", Int4, func(r *shardRow) any { return len(r.LostCommits) }},
}

// showShards builds SHOW SHARDS, which does not exist in PgBouncer. The columns since and reason describe the shard's state, and
// elected_since and elected_reason describe its view. waiting counts the clients that wait for a server connection in the shard's pools.
func showShards(x *Request) *Table {
	question := ask.RequestShardRows(x.Process, x.Process.Shards()...)
	rows, err := ask.BriefLaneRows(x.Context, x.Process)
	if err != nil { // The other columns are still worth showing.
		x.SendNotice("the column waiting is empty: " + err.Error())
	}
	return shardsTable(introspect.QueuesByShard(rows, err), question.AwaitReplies(x.Context)...)
}

// ShardAndHostRows returns the row of SHOW SHARDS and the rows of SHOW REPLICATION for one shard of a snapshot.
func ShardAndHostRows(s *introspect.Snapshot, one *introspect.ShardStatus) (summary Row, hosts []Row) {
	var queued map[string]introspect.ShardQueue
	if s.LoopsError == "" {
		queued = map[string]introspect.ShardQueue{one.Name: one.Queue}
	}
	return shardsTable(queued, one.ShardReply).RowMaps()[0], replicationTable(s.At, one.ShardReply).RowMaps()
}

func shardsTable(queued map[string]introspect.ShardQueue, all ...ask.ShardReply) *Table {
	t := shardColumns.BuildTable(nil)
	for _, d := range all {
		waiting := nullUnless(queued != nil, queued[d.Name].Waiting)
		if d.Row == nil {
			t.addSparseRow(map[string]any{"name": d.Name, "waiting": waiting, "reason": ShardTimeoutMessage})
			continue
		}
		shardColumns.addRow(t, &shardRow{Row: d.Row, name: d.Name, waiting: waiting})
	}
	return t
}

// MaxElectionRows is the maximum number of transitions that SHOW ELECTIONS lists.
const MaxElectionRows = 100

// transitionRow is a transition with the name of its shard.
type transitionRow struct {
	shard.Transition
	shard string
}

var electionColumns = Columns[transitionRow]{
	{"at", Text, func(r *transitionRow) any { return r.At.Local().Format("2006-01-02 15:04:05.000 MST") }},
	{"shard", Text, func(r *transitionRow) any { return r.shard }},
	{"epoch", Int8, func(r *transitionRow) any { return r.Epoch }},
	{"kind", Text, func(r *transitionRow) any { return r.Kind }},
	{"host", Text, func(r *transitionRow) any { return NullIfEmpty(r.Host) }},
	{"elected", Text, func(r *transitionRow) any { return NullIfEmpty(r.Elected) }},
	{"state", Text, func(r *transitionRow) any { return r.State.String() }},
	{"reason", Text, func(r *transitionRow) any { return NullIfEmpty(r.Reason) }},
}

// showElections builds SHOW ELECTIONS, which does not exist in PgBouncer. It lists the latest transitions of all shards, oldest first.
func showElections(x *Request) *Table {
	var rows []transitionRow
	t := electionColumns.BuildTable(nil)
	for _, d := range ask.RequestShardRows(x.Process, x.Process.Shards()...).AwaitReplies(x.Context) {
		if d.Row == nil {
			t.addSparseRow(map[string]any{"shard": d.Name, "reason": ShardTimeoutMessage})
			continue
		}
		for _, tr := range d.Row.Transitions {
			rows = append(rows, transitionRow{Transition: tr, shard: d.Name})
		}
	}
	slices.SortStableFunc(rows, func(a, b transitionRow) int { return a.At.Compare(b.At) })
	latest := rows[max(len(rows)-MaxElectionRows, 0):]
	for i := range latest {
		electionColumns.addRow(t, &latest[i])
	}
	return t
}
