package show

import (
	"time"

	"fencepost/actors/admin/ask"
)

// showSources is SHOW SOURCES, which PgBouncer has not: the last notice of each cluster manager.
func showSources(x *Request) *Table {
	t := &Table{Columns: "ssssqqsss", Names: []string{"shard", "url", "state", "named", "generation", "age_ms", "notice", "reason", "last_error"}}
	for _, d := range ask.Shards(x.Process, x.Process.Shards()...).Answers(x.Context) {
		if d.Row == nil {
			t.blank(map[string]any{"shard": d.Name, "reason": NoAnswer})
			continue
		}
		for _, s := range d.Row.Sources {
			var generation, age, notice any = null{}, null{}, null{}
			if !s.Heard.IsZero() {
				generation, age, notice = s.Notice.Generation, time.Since(s.Heard).Milliseconds(), s.Notice.String()
			}
			t.Add(d.Name, s.Name, s.State, OrNull(s.Notice.Leader.Name), generation, age, notice, OrNull(s.Ignored), OrNull(s.LastErr))
		}
	}
	return t
}
