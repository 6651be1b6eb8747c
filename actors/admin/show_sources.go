package admin

import (
	"fmt"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/internal/metrics"
)

// showSources is SHOW SOURCES, which PgBouncer has not: the last notice of each cluster manager.
func showSources(x *execution) *table {
	ctx, cancel := x.limited()
	defer cancel()
	t := &table{columns: "ssssqqsss", names: []string{"shard", "url", "state", "named", "generation", "age_ms", "notice", "reason", "last_error"}}
	for _, d := range askShards(x.ops, x.ops.Shards()...).answers(ctx) {
		if d.row == nil {
			t.blank(map[string]any{"shard": d.name, "reason": noAnswer})
			continue
		}
		for _, s := range d.row.Sources {
			var generation, age, notice any = null{}, null{}, null{}
			if !s.Heard.IsZero() {
				generation, age, notice = s.Notice.Generation, time.Since(s.Heard).Milliseconds(), s.Notice.String()
			}
			t.row(d.name, s.Name, s.State, orNull(s.Notice.Leader.Name), generation, age, notice, orNull(s.Ignored), orNull(s.LastErr))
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

var sourceColumns = []struct {
	name, help string
	typ        metrics.Type
	value      func(election.SourceRow) float64
}{
	{"source_up", "0 while the source gives no usable answer.", metrics.Gauge, func(s election.SourceRow) float64 { return truth(s.State != "silent") }},
	{"source_ignored", "1 while servers or other sources contradict the source's notice.", metrics.Gauge, func(s election.SourceRow) float64 { return truth(s.Ignored != "") }},
	{"source_notices_total", "Notices that said something new.", metrics.Counter, func(s election.SourceRow) float64 { return float64(s.Changes) }},
	{"source_failures_total", "Failed attempts to ask the source, and rejected notices.", metrics.Counter, func(s election.SourceRow) float64 { return float64(s.Failures) }},
}

// sourceFamilies are the metrics of sources.
func sourceFamilies(rows []*shard.Row) (families []metrics.Family) {
	for _, c := range sourceColumns {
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
