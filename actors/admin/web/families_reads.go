package web

import (
	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/survey"
	"fencepost/internal/metrics"
)

// readFamilies have a pool from its first read on, with all reasons: pools that keep to the primary add nothing to a scrape.
func readFamilies(pools []*survey.Pool, shards []ask.Described) []metrics.Family {
	standby := metrics.Family{Name: "pool_standby_reads_total", Type: metrics.Counter, Labels: []string{"database", "user"},
		Help: "Reads of clients with reads = fresh or lagging that a standby has served."}
	primary := metrics.Family{Name: "pool_primary_reads_total", Type: metrics.Counter, Labels: []string{"database", "user", "reason"},
		Help: "Reads that ran on the primary although the setting reads is fresh or lagging. The reasons are the same as in SHOW READS."}
	wait := metrics.Family{Name: "pool_read_wait_seconds", Type: metrics.Distribution, Labels: []string{"database", "user"},
		Help: "With reads = fresh, how long reads waited for a standby to catch up. It includes reads that then ran on the primary."}
	for _, p := range pools {
		if p.Reads() == 0 {
			continue
		}
		c, db, user := &p.Stats.Reads, p.Key.Database, p.Key.ServerUser
		standby.Samples = append(standby.Samples, single(float64(c.Standby), db, user)...)
		wait.Samples = append(wait.Samples, metrics.Sample{Labels: []string{db, user}, Histogram: &c.Wait})
		for reason, n := range c.Primary() {
			primary.Samples = append(primary.Samples, single(float64(n), db, user, reason)...)
		}
	}
	questions := metrics.Family{Name: "shard_read_questions_total", Type: metrics.Counter, Labels: []string{"shard", "server"},
		Help: "Queries that Fencepost ran to get the WAL position of the primary or a standby, with reads = fresh. Reads that wait at the same time share one query."}
	for _, d := range shards {
		if r := d.Row; r != nil && r.Questions.Primary > 0 {
			questions.Samples = append(questions.Samples, single(float64(r.Questions.Primary), r.Name, "primary")...)
			questions.Samples = append(questions.Samples, single(float64(r.Questions.Standbys), r.Name, "standby")...)
		}
	}
	return []metrics.Family{standby, primary, wait, questions}
}
