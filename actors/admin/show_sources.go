package admin

import (
	"fmt"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/shard"
)

// showSources is SHOW SOURCES, which PgBouncer has not: the last notice of each cluster manager.
func showSources(x *execution) *table {
	ctx, cancel := x.limited()
	defer cancel()
	t := &table{columns: "ssssqqsss", names: []string{"shard", "url", "state", "named", "generation", "age_ms", "notice", "reason", "last_error"}}
	for _, d := range ask.Shards(x.ops, x.ops.Shards()...).Answers(ctx) {
		if d.Row == nil {
			t.blank(map[string]any{"shard": d.Name, "reason": NoAnswer})
			continue
		}
		for _, s := range d.Row.Sources {
			var generation, age, notice any = null{}, null{}, null{}
			if !s.Heard.IsZero() {
				generation, age, notice = s.Notice.Generation, time.Since(s.Heard).Milliseconds(), s.Notice.String()
			}
			t.row(d.Name, s.Name, s.State, orNull(s.Notice.Leader.Name), generation, age, notice, orNull(s.Ignored), orNull(s.LastErr))
		}
	}
	return t
}

// sourceHint names a source that the shard does not follow; "" if there is none.
func sourceHint(r *shard.Row) string {
	for _, s := range r.Sources {
		switch {
		case s.Failure != "":
			return fmt.Sprintf("Source %s gives no usable answer: %s.", s.Name, s.Failure)
		case s.Ignored != "":
			return fmt.Sprintf("Source %s %s, and is not followed: %s.", s.Name, s.Notice, s.Ignored)
		}
	}
	return ""
}
