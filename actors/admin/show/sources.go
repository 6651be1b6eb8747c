package show

import (
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard/election"
)

// sourceRow is a source with the name of its shard.
type sourceRow struct {
	election.SourceRow
	shard string
}

var sourceColumns = Columns[sourceRow]{
	{"shard", Text, func(s *sourceRow) any { return s.shard }},
	{"url", Text, func(s *sourceRow) any { return s.Name }},
	{"state", Text, func(s *sourceRow) any { return s.State }},
	{"named", Text, func(s *sourceRow) any { return NullIfEmpty(s.Notice.Leader.Name) }},
	{"generation", Int8, func(s *sourceRow) any { return nullUnless(s.hasReported(), s.Notice.Generation) }},
	{"age_ms", Int8, func(s *sourceRow) any { return nullUnless(s.hasReported(), time.Since(s.Heard).Milliseconds()) }},
	{"notice", Text, func(s *sourceRow) any { return nullUnless(s.hasReported(), s.Notice.String()) }},
	{"reason", Text, func(s *sourceRow) any { return NullIfEmpty(s.Ignored) }},
	{"last_error", Text, func(s *sourceRow) any { return NullIfEmpty(s.LastErr) }},
}

func (s *sourceRow) hasReported() bool { return !s.Heard.IsZero() }

// showSources builds SHOW SOURCES, which does not exist in PgBouncer. It lists the last report of each cluster manager.
func showSources(x *Request) *Table {
	t := sourceColumns.BuildTable(nil)
	for _, d := range ask.RequestShardRows(x.Process, x.Process.Shards()...).AwaitReplies(x.Context) {
		if d.Row == nil {
			t.addSparseRow(map[string]any{"shard": d.Name, "reason": ShardTimeoutMessage})
			continue
		}
		for _, s := range d.Row.Sources {
			sourceColumns.addRow(t, &sourceRow{SourceRow: s, shard: d.Name})
		}
	}
	return t
}
